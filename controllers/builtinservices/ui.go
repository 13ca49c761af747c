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

// reconcileUI keeps the servers' Service for as long as routers serve the web UI or the webhook. It is headless, since
// only routers use it.
func reconcileUI(tx *state.Txn, _ state.Key, _ time.Time) (time.Duration, error) {
	urls := hosts.PublicURLsOf(tx)
	if len(urls.Names()) == 0 {
		deleteUIService(tx)
		return 0, nil
	}
	servers := uiEndpoints(tx, urls)
	svc := newService(uiKey, uiLabels, corev1.ClusterIPNone)
	svc.Spec.Ports = httpsPorts(servers)
	syncService(tx, svc, serverSlices(uiKey, servers))
	return 0, nil
}

// uiEndpoints returns the addresses at which routers reach the servers that have the web UI's URL, or else the
// webhook's, sorted.
func uiEndpoints(r state.Reader, urls hosts.PublicURLs) (all []netip.AddrPort) {
	for s := range state.List[*object.Server](r, "") {
		// Routers use the host's network, so they reach a server on loopback. Its address for Pods exists only while
		// a Pod runs.
		addr, err := netip.ParseAddrPort(s.Spec.Address)
		if err != nil || !addr.Addr().IsLoopback() {
			addr, err = netip.ParseAddrPort(s.Spec.Endpoint)
		}
		hasURL := s.Spec.UIURL == urls.UI
		if hosts.RoutedName(urls.UI) == "" {
			hasURL = s.Spec.WebhookURL == urls.Webhook
		}
		if err == nil && hasURL && !Unreachable(s) {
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
