package webui_test

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/apiserver/overview"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestWorkloadsAreGroupedByInventory(t *testing.T) {
	const name = "shop/helmrelease.checkout"
	inventory := &object.Inventory{Spec: object.InventorySpec{
		Workloads: []object.Member{{Kind: "Deployment", Namespace: "shop", Name: "checkout"}},
	}}
	inventory.Namespace, inventory.Name = "shop", "helmrelease.checkout"
	c := start(t, append(demo(t, "rolling"), inventory)...)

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
