package cli

import (
	"context"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// application prints what a HelmRelease, a Kustomization or an Argo CD Application deploys.
func (d *description) application(ctx context.Context) error {
	if group := d.ref.kind.Group; group != "argoproj.io" && !strings.HasSuffix(group, ".toolkit.fluxcd.io") {
		return nil
	}
	name := object.InventoryName(d.ref.kind.Kind, d.ref.name)
	inventory, err := getObject[*object.Inventory](ctx, d.client, d.ref.namespace, name)
	if isNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	spec := &inventory.Spec
	if spec.Skipped != "" {
		d.row("Skipped", "%s", oneLine(spec.Skipped))
		return nil
	}
	var charts, workloads []string
	for _, r := range spec.Releases {
		charts = append(charts, r.Namespace+"/"+r.Name+", of chart "+r.Chart+" "+r.Version)
	}
	for _, m := range spec.Workloads {
		workloads = append(workloads, m.Kind+" "+m.Namespace+"/"+m.Name)
	}
	d.lines("Releases", charts)
	d.lines("Part Of", strings.Fields(spec.Parent))
	d.lines("Waits For", spec.DependsOn)
	d.lines("Workloads", workloads)
	return nil
}

// lines prints one value per line, or nothing if there is none.
func (d *description) lines(label string, values []string) {
	for _, value := range values {
		d.row(label, "%s", oneLine(value))
		label = ""
	}
}
