package simulate

import (
	"iter"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// backendCounts counts the backends of a host's rules by whether they lead to a Pod.
type backendCounts struct{ working, broken int }

// hostsWithoutPods lists the hosts that lose the Pods for all their requests, and for some. It omits new and removed
// hosts.
func hostsWithoutPods(before, after map[string]backendCounts) (down, degraded []string) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		switch was, is := before[name], after[name]; {
		case is.working >= was.working:
		case is.working == 0:
			down = append(down, name)
		case is.broken > was.broken:
			degraded = append(degraded, name)
		}
	}
	return down, degraded
}

// backendsByHost counts the backends of each host, under the name that a plan shows for it.
func backendsByHost(r state.Reader, pods podIndex) map[string]backendCounts {
	isBroken := func(b ingress.Backend) bool {
		service, ok := state.Get[*corev1.Service](r, state.Key{Namespace: b.Namespace, Name: b.Service})
		if !ok {
			return true
		}
		selectsPods := len(service.Spec.Selector) > 0 && service.Spec.Type != corev1.ServiceTypeExternalName
		return selectsPods && !pods.anySelectedBy(service)
	}
	byHost := map[string]backendCounts{}
	for name, rule := range rulesByHost(r) {
		counts, lacksAuth := byHost[name], slices.ContainsFunc(rule.AuthBackends(), isBroken)
		for _, backend := range rule.Backends {
			switch {
			case backend.Weight == 0:
				continue
			case lacksAuth || isBroken(backend):
				counts.broken++
			default:
				counts.working++
			}
			byHost[name] = counts
		}
	}
	return byHost
}

// hostsByService returns the hosts that route to each Service.
func hostsByService(r state.Reader) map[state.Key][]string {
	names := map[state.Key][]string{}
	for name, rule := range rulesByHost(r) {
		for _, b := range rule.Backends {
			key := state.Key{Namespace: b.Namespace, Name: b.Service}
			names[key] = append(names[key], name)
		}
	}
	return names
}

// rulesByHost yields all rules, each with the name that a plan shows for its host.
func rulesByHost(r state.Reader) iter.Seq2[string, ingress.Rule] {
	return func(yield func(string, ingress.Rule) bool) {
		ofEncryptedGateway := routesOfEncryptedGateways(r)
		for _, host := range hosts.WithTLSNames(r) {
			for _, rule := range host.Rules {
				name, route := strings.Replace(host.Name, "**", "*", 1), rule.Origin
				if host.Name == ingress.AnyHost || ofEncryptedGateway[route] || hasEncryptedFields(r, route) {
					name = route.Kind + " " + route.Namespace + "/" + route.Name
				}
				if !yield(name, rule) {
					return
				}
			}
		}
	}
}

// routesOfEncryptedGateways returns the routes that may inherit an encrypted host name from a listener.
func routesOfEncryptedGateways(r state.Reader) map[ingress.RouteRef]bool {
	routes := map[ingress.RouteRef]bool{}
	for gateway := range state.List[*gatewayv1.Gateway](r, "") {
		if hasEncryptedFields(r, refOf(gateway)) {
			for route := range hosts.RoutesOf(r, state.KeyOf(gateway)) {
				routes[refOf(route.Object)] = true
			}
		}
	}
	return routes
}

func refOf(obj object.Object) ingress.RouteRef {
	return ingress.RouteRef{Kind: object.KindOf(obj).Kind, Namespace: obj.GetNamespace(), Name: obj.GetName()}
}

// hasEncryptedFields looks at no value, because the result would then confirm a guess.
func hasEncryptedFields(r state.Reader, ref ingress.RouteRef) bool {
	kind, _ := object.ByName(ref.Kind)
	key := state.Key{Namespace: ref.Namespace, Name: object.SourceName(kind, ref.Name)}
	source, _ := state.Get[*object.Source](r, key)
	return len(plan.EncryptedFields(source)) > 0
}
