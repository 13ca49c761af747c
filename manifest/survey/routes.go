package survey

import (
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// IsRoute reports whether objects of a kind lead requests from outside to a Service.
func IsRoute(kind string) bool {
	return kind == "Ingress" || strings.HasSuffix(kind, "Route") || strings.HasPrefix(kind, "IngressRoute")
}

// addRoutes accounts for the routes that are skipped, and for those whose Gateway is blocked or not served. The checks
// report that only at the Gateway.
func (s *Surveyor) addRoutes() {
	for _, o := range s.Omitted {
		if v := s.Of(o.Application); v != nil && o.Component == nil && IsRoute(o.Kind) {
			v.LacksRoute = true
		}
	}
	isBlocked, isPrivate := s.gateways()
	for _, d := range s.Objects {
		v := s.Of(d.Application)
		route, ok := traffic.RouteOf(d.Object)
		if !ok || v == nil {
			continue
		}
		for _, name := range gateway.GatewaysOf(route) {
			if isBlocked[name] {
				v.Raise(Unchecked, "its Gateway "+name+" is blocked")
			} else if isPrivate[name] {
				v.LacksRoute = true
				v.Raise(Runs, "its Gateway "+name+" is not served")
			}
		}
	}
}

// gateways says, by namespace/name, which Gateways are blocked themselves or by their application, and which are
// not served.
func (s *Surveyor) gateways() (isBlocked, isPrivate map[string]bool) {
	isBlocked, isPrivate = map[string]bool{}, map[string]bool{}
	for _, r := range s.Rejected {
		if r.Kind == "Gateway" {
			isBlocked[r.Namespace+"/"+r.Name] = true
		}
	}
	for d, gw := range manifest.OfType[*gatewayv1.Gateway](s.Objects) {
		blocks := func(b Blocker) bool {
			return b.Object == d.Header().ID || b.Verdict != nil && b.Verdict == s.Of(d.Application)
		}
		name := gw.Namespace + "/" + gw.Name
		isBlocked[name] = isBlocked[name] || slices.ContainsFunc(s.Blockers, blocks)
		isPrivate[name] = !gateway.IsServed(gw)
	}
	return isBlocked, isPrivate
}
