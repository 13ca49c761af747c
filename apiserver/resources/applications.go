package resources

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// isApplicationKind reports whether each object of a kind has an Inventory, or is one.
func isApplicationKind(kind schema.GroupKind) bool {
	switch kind.String() {
	case "HelmRelease.helm.toolkit.fluxcd.io", "Kustomization.kustomize.toolkit.fluxcd.io", "Application.argoproj.io":
		return true
	}
	return kind == object.KindFor[*object.Inventory]().GroupKind()
}

// applicationTable returns a Table of applications. It replaces the columns of their definitions, which show a status
// that only Flux or Argo CD would write.
func applicationTable(r state.Reader, checks *health.Checks, kind object.Kind, objs []object.Object) *metav1.Table {
	table := &metav1.Table{Rows: make([]metav1.TableRow, len(objs))}
	table.ColumnDefinitions = []metav1.TableColumnDefinition{
		{Name: "Name", Type: "string", Format: "name", Description: "The application's name."},
		{Name: "Chart", Type: "string", Description: "The charts that it installs."},
		{Name: "Version", Type: "string", Description: "Their versions."},
		{Name: "App Version", Type: "string", Description: "The versions of the software in them."},
		{Name: "Health", Type: "string", Description: "The worst state of its workloads, or Skipped."},
		{Name: "Ready", Type: "string", Description: "Healthy or suspended workloads, out of all."},
		{Name: "Age", Type: "string", Description: "Time since the object was created."},
		{Name: "Message", Type: "string", Priority: 1, Description: "Its worst workload, or why it is skipped."},
	}
	for i, obj := range objs {
		inventory, ok := obj.(*object.Inventory)
		if !ok {
			key := state.Key{Namespace: obj.GetNamespace(), Name: object.InventoryName(kind.Kind, obj.GetName())}
			inventory, _ = state.Get[*object.Inventory](r, key)
		}
		table.Rows[i].Cells = applicationCells(r, checks, obj, inventory)
	}
	return table
}

// applicationCells returns the row of an application. inventory is nil if the application has none.
func applicationCells(r state.Reader, checks *health.Checks, obj object.Object, inventory *object.Inventory) []any {
	var charts, versions, appVersions, status, ready, message string
	if inventory != nil && inventory.Spec.Skipped != "" {
		status, message = "Skipped", display.Printable(inventory.Spec.Skipped)
	} else if inventory != nil {
		charts, versions, appVersions = inventory.Spec.Charts()
		app := checks.Application(r, inventory)
		status, ready = string(app.State), fmt.Sprintf("%d/%d", app.Healthy, app.Workloads)
		if app.Worst != (health.Ref{}) {
			message = app.Worst.String() + " is " + status
		}
	}
	cells := []any{obj.GetName()}
	age := duration.HumanDuration(time.Since(obj.GetCreationTimestamp().Time))
	for _, cell := range []string{charts, versions, appVersions, status, ready, age, message} {
		cells = append(cells, cmp.Or(cell, "<none>"))
	}
	return cells
}
