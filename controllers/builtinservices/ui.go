package builtinservices

import (
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var (
	uiKey    = state.Key{Namespace: object.UINamespace, Name: object.UIService}
	uiLabels = map[string]string{"component": "web-ui", "provider": "mainstay"}
)

// reconcileUI keeps the web UI's Service for as long as routers serve the UI. It is headless, since only routers use
// it.
func reconcileUI(tx *state.Txn, _ state.Key, _ time.Time) (time.Duration, error) {
	publicURL := hosts.UIURL(tx)
	if hosts.UIName(publicURL) == "" {
		deleteUIService(tx)
		return 0, nil
	}
	servers := uiEndpoints(tx, publicURL)
	svc := newService(uiKey, uiLabels, corev1.ClusterIPNone)
	svc.Spec.Ports = httpsPorts(servers)
	syncService(tx, svc, serverSlices(uiKey, servers))
	return 0, nil
}

// uiEndpoints returns the addresses at which routers reach the servers that have this public URL, sorted.
func uiEndpoints(r state.Reader, publicURL string) (all []netip.AddrPort) {
	for s := range state.List[*object.Server](r, "") {
		// Routers use the host's network, so they reach a server on loopback. Its address for Pods exists only while
		// a Pod runs.
		addr, err := netip.ParseAddrPort(s.Spec.Address)
		if err != nil || !addr.Addr().IsLoopback() {
			addr, err = netip.ParseAddrPort(s.Spec.Endpoint)
		}
		if err == nil && s.Spec.UIURL == publicURL && !Unreachable(s) {
			all = append(all, addr)
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return slices.Compact(all)
}

func deleteUIService(tx *state.Txn) {
	if svc, ok := state.Get[*corev1.Service](tx, uiKey); ok {
		tx.Delete(svc)
	}
	for _, s := range slices.Collect(state.ListBy(tx, tables.SlicesByService, uiKey.String())) {
		tx.Delete(s)
	}
}
