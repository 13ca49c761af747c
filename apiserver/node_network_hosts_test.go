package apiserver_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// ofGateway returns an object of the Gateway API in the namespace a.
func ofGateway(t *testing.T, kind, name, spec string) object.Object {
	t.Helper()
	const format = "apiVersion: gateway.networking.k8s.io/v1\nkind: %s\nmetadata: {namespace: a, name: %s}\nspec: %s\n"
	return plantest.Desired(t, "a.yaml", fmt.Sprintf(format, kind, name, spec)).Object
}

func TestGatewayChangeUpdatesItsHosts(t *testing.T) {
	gw := ofGateway(t, "Gateway", "gw", "{gatewayClassName: x, listeners: [{name: a, port: 80, protocol: HTTP}]}")
	one := ofGateway(t, "HTTPRoute", "one", "{parentRefs: [{name: gw}], hostnames: [one.org]}")
	two := ofGateway(t, "HTTPRoute", "two", "{parentRefs: [{name: gw}], hostnames: [two.org]}")
	runNetworkTest(t, func(n networkTest) {
		agent := nodeproto.NewNetwork()
		version := uint64(0)
		store := ""
		// heard returns the hosts in the next response, and all hosts that the agent knows afterwards.
		heard := func() (sent, known []string) {
			synctest.Wait()
			resp := n.mustPoll(store, version)
			store, version = resp.Store, resp.Version
			for _, host := range resp.Hosts {
				sent = append(sent, host.Key())
			}
			agent.Merge(&resp)
			for _, host := range agent.Response(store, version).Hosts {
				known = append(known, host.Key())
			}
			slices.Sort(sent)
			slices.Sort(known)
			return sent, known
		}
		check := func(sent, known []string) {
			n.Helper()
			gotSent, gotKnown := heard()
			if !slices.Equal(gotSent, sent) || !slices.Equal(gotKnown, known) {
				n.Errorf("the agent got %v and knows %v, want %v and %v", gotSent, gotKnown, sent, known)
			}
		}
		all := []string{"*:80", "one.org:80", "two.org:80"}
		check(all, all)
		statetest.Update(n, n.store, func(tx *state.Txn) {
			route, _ := state.Get[*gatewayv1.HTTPRoute](tx, state.Key{Namespace: "a", Name: "one"})
			route = route.DeepCopy()
			route.Spec.Hostnames = []gatewayv1.Hostname{"three.org"}
			tx.Update(route)
		})
		check([]string{"three.org:80"}, []string{"*:80", "three.org:80", "two.org:80"})
		statetest.Update(n, n.store, func(tx *state.Txn) {
			gw, _ := state.Get[*gatewayv1.Gateway](tx, state.Key{Namespace: "a", Name: "gw"})
			gw = gw.DeepCopy()
			gw.Spec.Listeners[0].Port = 8080
			tx.Update(gw)
		})
		moved := []string{"*:8080", "three.org:8080", "two.org:8080"}
		check(moved, moved)
		statetest.Update(n, n.store, func(tx *state.Txn) {
			gw, _ := state.Get[*gatewayv1.Gateway](tx, state.Key{Namespace: "a", Name: "gw"})
			gw = gw.DeepCopy()
			gw.Spec.Listeners[0].Port = 80
			tx.Update(gw)
			route, _ := state.Get[*gatewayv1.HTTPRoute](tx, state.Key{Namespace: "a", Name: "one"})
			route = route.DeepCopy()
			route.Spec.Hostnames = []gatewayv1.Hostname{"one.org"}
			tx.Update(route)
		})
		check(all, all)
		statetest.Update(n, n.store, func(tx *state.Txn) {
			for _, gw := range slices.Collect(state.List[*gatewayv1.Gateway](tx, "")) {
				tx.Delete(gw)
			}
			for _, route := range slices.Collect(state.List[*gatewayv1.HTTPRoute](tx, "")) {
				tx.Delete(route)
			}
		})
		check(nil, nil)
	}, activeCluster("s1"), gw, one, two)
}

func TestMiddlewareChangeUpdatesHostsThatUseIt(t *testing.T) {
	const head = "apiVersion: traefik.io/v1alpha1\nmetadata: {namespace: a, name: x}\n"
	route := plantest.Desired(t, "a.yaml",
		head+"kind: IngressRoute\nspec: {routes: [{match: 'Host(`a.org`)', middlewares: [{name: x}]}]}").Object
	guard := plantest.Desired(t, "a.yaml", head+"kind: Middleware\nspec: {basicAuth: {secret: users}}").Object
	cluster := &object.Cluster{}
	cluster.Name, cluster.Status.Level = "c", object.Level
	cluster.Status.Revision = "a"
	runNetworkTest(t, func(n networkTest) {
		statetest.Update(n, n.store, func(tx *state.Txn) { tx.Create(route) })
		synctest.Wait()
		first := n.mustPoll("", 0)
		statetest.Update(n, n.store, func(tx *state.Txn) { tx.Create(guard) })
		synctest.Wait()
		hosts := n.mustPoll(first.Store, first.Version).Hosts
		if len(hosts) != 1 || hosts[0].Rules[0].Middlewares[0].Login == nil {
			n.Errorf("the agent got %+v, want a.org with a login", hosts)
		}
	}, cluster)
}
