package kube

import "github.com/mainstay-cluster/mainstay/internal/object"

var inventoryPrinter = newPrinter(inventoryCells,
	nameColumnWith("The application: kind and name."),
	stringColumn("Chart", "The charts that it installs."),
	stringColumn("Version", "Their versions."),
	integerColumn("Workloads", "Its workloads and standalone Pods."),
	ageColumn)

func inventoryCells(i *object.Inventory) []any {
	charts, versions, _ := i.Spec.Charts()
	return []any{i.Name, orNone(charts), orNone(versions), int64(len(i.Spec.Workloads)), age(i.CreationTimestamp)}
}
