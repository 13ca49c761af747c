package metricsapi

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// dropForeign removes the volumes and hosts that a node has no business reporting. Pods need no such check, because
// readers look a Pod up in the report of its own node.
func (h *Handler) dropForeign(report *usage.Report) {
	view := h.Store.View()
	report.Volumes = slices.DeleteFunc(report.Volumes, func(v usage.Volume) bool {
		claim := volumes.BoundClaim(view, v.Name)
		return claim == nil || !slices.Contains(volumes.NodesOf(view, claim), report.Node)
	})
	slices.SortFunc(report.Volumes, func(a, b usage.Volume) int { return cmp.Compare(a.Name, b.Name) })
	report.Volumes = slices.CompactFunc(report.Volumes, func(a, b usage.Volume) bool { return a.Name == b.Name })
	node, ok := state.Get[*corev1.Node](view, state.Key{Name: report.Node})
	if !ok || !object.RunsRouter(tables.Cluster(view), node) {
		report.Traffic = nil
	}
	report.Traffic = slices.DeleteFunc(report.Traffic, func(t usage.Traffic) bool {
		return t.Errors > t.Requests || t.Unrouted > t.Errors || !h.isServed(view, t)
	})
}

// isServed reports whether an object has rules for a host. It remembers those that do, because every router reports
// the same ones.
func (h *Handler) isServed(view state.Reader, t usage.Traffic) bool {
	key := usage.Traffic{Subject: t.Subject, Port: t.Port}
	if _, ok := h.served.Load(key); ok {
		return true
	}
	origin := ingress.RouteRef{Kind: t.Kind, Namespace: t.Namespace, Name: t.Name}
	if len(hosts.RulesOf(view, ingress.Key(t.Host, t.Port), origin)) == 0 {
		return false
	}
	h.served.Store(key, nil)
	return true
}
