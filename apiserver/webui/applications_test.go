package webui_test

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/apiserver/overview"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// inventoryOf returns an application that has one Deployment, of the same name.
func inventoryOf(kind, namespace, name string, releases ...object.ChartRelease) *object.Inventory {
	return &object.Inventory{
		ObjectMeta: meta(namespace, object.InventoryName(kind, name), nil),
		Spec: object.InventorySpec{
			Kind:      kind,
			Name:      name,
			Releases:  releases,
			Workloads: []object.Member{{Kind: "Deployment", Namespace: namespace, Name: name}},
		},
	}
}

func TestP15ApplicationIsNotHealthyWithoutItsCertificate(t *testing.T) {
	const name = "shop/helmrelease.checkout"
	broken := site("shop", "broken.example.com", "/", "checkout")
	broken.ObjectMeta = meta("shop", "broken", nil)
	broken.Spec.TLS[0].SecretName = "missing"
	c := start(t, append(demo(t, "healthy"), broken,
		inventoryOf("HelmRelease", "shop", "checkout"), inventoryOf("HelmRelease", "shop", "catalog"))...)

	states := map[string]health.State{}
	for _, app := range read[overview.Applications](c, "ada", "apps").Applications.Items {
		states[app.Name] = app.State
	}
	wantEqual(t, "its card is failing", states[name].IsFailing(), true)
	wantEqual(t, "its neighbor", states["shop/helmrelease.catalog"], health.Healthy)
	p := read[overview.Picture](c, "ada", "app?name="+name)
	wantEqual(t, "its page", p.State, states[name])
	wantEqual(t, "its findings", len(p.Health.Findings), 1)
}

func TestWorkloadsAreGroupedByInventory(t *testing.T) {
	const name = "shop/helmrelease.checkout"
	c := start(t, append(demo(t, "rolling"), inventoryOf("HelmRelease", "shop", "checkout"))...)

	apps := read[overview.Applications](c, "ada", "apps").Applications.Items
	want := overview.Application{Name: name, State: health.Progressing}
	want.Workloads = overview.Counts{health.Progressing: 1}
	wantEqual(t, "the worst application", apps[0], want)
	rest := slices.IndexFunc(apps, func(a overview.Application) bool { return a.Name == "shop" })
	wantEqual(t, "the rest of the namespace", apps[rest].State, health.Healthy)

	p := read[overview.Picture](c, "ada", "app?name="+name)
	var shown []string
	for _, s := range p.Services.Items {
		shown = append(shown, s.Ref.String())
	}
	for _, w := range p.Workloads.Items {
		shown = append(shown, w.Ref.String())
	}
	wantEqual(t, "the picture", shown, []string{"Service shop/checkout", "Deployment shop/checkout"})
	wantEqual(t, "the breadcrumb", read[overview.WorkloadPage](c, "ada", "workload"+checkoutQuery).Application, name)
}
