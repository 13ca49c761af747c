package overview

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// Host is one host name of an Ingress, a route or the web UI. Its State is the worse of its own and its certificate's.
type Host struct {
	Item
	URL   string `json:"url,omitempty"` // an http or https URL; "" for a wildcard, and for gRPC
	TLS   bool   `json:"tls,omitempty"`
	Paths []Path `json:"paths,omitempty"`
	// Certificate and Addresses need the permissions of /mainstay/v1/hosts.
	Certificate *ingress.CertificateState `json:"certificate,omitempty"`
	Addresses   []string                  `json:"addresses,omitempty"`
}

// Path says which Service gets the requests for a path.
type Path struct {
	Path    string     `json:"path"`
	Service health.Ref `json:"service"`
	// ComposeService is the name of the Compose service behind Service, if there is one.
	ComposeService string `json:"composeService,omitempty"`
}

// Service summarizes a Service. Its Status is its type.
type Service struct {
	Item
	Address  string   `json:"address,omitempty"`
	External []string `json:"external,omitempty"`
	Ports    []string `json:"ports,omitempty"`

	selector   map[string]string
	isInternal bool // see Health.isInternal
}

// Network is the view of hosts and Services.
type Network struct {
	Hosts    List[Host]    `json:"hosts"`
	Services List[Service] `json:"services"`
}

// Network returns the hosts and Services of an application, or all of them if app is "". names is the response of
// /mainstay/v1/hosts, or nil if the user may not read it.
func (v *Viewer) Network(app string, names []ingress.Name) Network {
	n := Network{Hosts: worstOf(v.hosts(app), maxRows), Services: worstOf(withoutInternal(v.services(app)), maxRows)}
	for i := range n.Hosts.Items {
		n.Hosts.Items[i].addDetails(names)
	}
	return n
}

// HostPage is the view of one Host.
type HostPage struct {
	Host        *Host  `json:"host,omitempty"` // nil if it is hidden or does not exist
	Application string `json:"application,omitempty"`
	Findings
}

// HostPage returns the view of one Host. names is as in Network.
func (v *Viewer) HostPage(ref health.Ref, names []ingress.Name) HostPage {
	all := v.hosts(ref.Namespace)
	i := slices.IndexFunc(all, func(h Host) bool { return h.Ref == ref })
	if i < 0 {
		return HostPage{}
	}
	all[i].addDetails(names)
	page := HostPage{Host: &all[i], Application: ref.Namespace, Findings: v.Health.findingOf(ref)}
	page.Health.Findings = append(page.Health.Findings, v.Health.findingOf(certificateOf(ref)).Health.Findings...)
	return page
}

func certificateOf(host health.Ref) health.Ref {
	host.Part = "certificate"
	return host
}

func (h *Host) addDetails(sorted []ingress.Name) {
	record := strings.Replace(h.Host, "**", "*", 1)
	byName := func(n ingress.Name, name string) int { return cmp.Compare(n.Name, name) }
	if i, ok := slices.BinarySearchFunc(sorted, record, byName); ok {
		h.Certificate, h.Addresses = sorted[i].Certificate, sorted[i].Addresses
	}
}

func (v *Viewer) hosts(app string) (all []Host) {
	isServed := hosts.IngressFilter(v.Objects.View)
	for ing := range list[*networkingv1.Ingress](v.Objects, app) {
		if isServed(ing) {
			all = append(all, v.hostsOfIngress(ing)...)
		}
	}
	for route := range list[*traefikapi.IngressRoute](v.Objects, app) {
		if hosts.ServesIngressRoute(v.Objects.View, route) {
			all = append(all, v.hostsOfIngressRoute(route)...)
		}
	}
	for route := range list[*gatewayv1.HTTPRoute](v.Objects, app) {
		all = append(all, v.hostsOfRoute(route)...)
	}
	for route := range list[*gatewayv1.GRPCRoute](v.Objects, app) {
		all = append(all, v.hostsOfRoute(route)...)
	}
	return append(all, v.hostsOfUI(app)...)
}

// hostsOfUI returns the web UI's own host, if routers serve it. As in package health, it belongs to the UI's Service.
func (v *Viewer) hostsOfUI(app string) []Host {
	name := hosts.RoutedName(hosts.UIURL(v.Objects.View))
	service, ok := get[*corev1.Service](v.Objects, object.UINamespace, object.UIService)
	if !ok || name == "" || !v.Objects.belongsTo(app)(health.RefOf(service)) {
		return nil
	}
	h := v.hostOf(service, name, endpoint{tls: true}, nil)
	h.Paths = []Path{{Path: "/ui", Service: health.RefOf(service)}}
	return []Host{h}
}

func (v *Viewer) hostsOfIngress(ing *networkingv1.Ingress) (all []Host) {
	for _, name := range rules.Hosts(ing) {
		at := endpoint{tls: rules.HasCertificate(ing, name)}
		var served []ingress.Rule
		for _, route := range rules.Routes(ing, name) {
			served = append(served, route.Rule)
		}
		all = append(all, v.hostOf(ing, name, at, served))
	}
	return all
}

func (v *Viewer) hostsOfIngressRoute(route *traefikapi.IngressRoute) (all []Host) {
	at := endpoint{tls: rules.RouteUsesTLS(route)}
	for _, name := range traefikapi.RouteHosts(route) {
		all = append(all, v.hostOf(route, name, at, rules.RouteRules(route, name)))
	}
	return all
}

func (v *Viewer) hostsOfRoute(obj object.Object) (all []Host) {
	route, _ := traffic.RouteOf(obj)
	served := gateway.Rules(hosts.Lookup(v.Objects.View), route)
	for name, at := range v.endpointsOf(route) {
		h := v.hostOf(obj, name, at, served)
		if route.GRPC {
			h.URL = ""
		}
		all = append(all, h)
	}
	return all
}

// endpoint is how a host is reached.
type endpoint struct {
	tls  bool
	port int32 // 0 for the default port
}

// endpointsOf returns the host names of a route, or none if no Gateway accepts it. It prefers listeners with TLS. Names
// on a hidden Gateway are assumed to be served on the HTTPS port.
func (v *Viewer) endpointsOf(route *traffic.Route) map[string]endpoint {
	all, gateways := map[string]endpoint{}, object.KindFor[*gatewayv1.Gateway]()
	var hidden []string
	for _, parent := range gateway.Parents(hosts.Lookup(v.Objects.View), route) {
		for _, l := range parent.Listeners {
			if v.Objects.visible(gateways, parent.Gateway) == nil {
				hidden = append(hidden, l.Names...)
				continue
			}
			for _, name := range l.Names {
				if !all[name].tls {
					all[name] = endpoint{tls: l.Protocol == gatewayv1.HTTPSProtocolType, port: l.Port}
				}
			}
		}
	}
	for _, name := range v.knownNames(route, hidden) {
		all[name] = cmp.Or(all[name], endpoint{tls: true})
	}
	return all
}

// knownNames returns what the user may know of the names that hidden Gateways serve for a route: those that the route
// or the health report spells out. If there are none, the route's own wildcards stand for them.
func (v *Viewer) knownNames(route *traffic.Route, hidden []string) []string {
	own, subject := gateway.HostsOf(route), health.RefOf(route.Object)
	isHealthy := func(ref health.Ref) bool { return v.Health.Checks.StateOf(ref) == health.Healthy }
	known := slices.DeleteFunc(slices.Clone(hidden), func(name string) bool {
		subject.Host = name
		return !slices.Contains(own, name) && isHealthy(subject) && isHealthy(certificateOf(subject))
	})
	if len(known) == 0 && len(hidden) > 0 {
		return own
	}
	return known
}

func (v *Viewer) hostOf(origin object.Object, name string, at endpoint, served []ingress.Rule) Host {
	ref := health.RefOf(origin)
	ref.Host = name
	h := Host{Item: v.Health.itemOf(ref), TLS: at.tls}
	if certificate := v.Health.itemOf(certificateOf(ref)); certificate.State.Compare(h.State) > 0 {
		h.Item, h.Ref = certificate, ref
	}
	var public []ingress.Rule
	for _, rule := range served {
		path, isPublic := conceal.Path(v.Objects.View, origin, cmp.Or(rule.Match.Path.Value, "/"))
		if isPublic {
			public = append(public, rule)
		}
		for _, b := range rule.Backends {
			service := health.Ref{Kind: "Service", Namespace: b.Namespace, Name: b.Service}
			if b.Service != "" {
				h.Paths = append(h.Paths, Path{path, service, composeServiceOf(v.Objects, service)})
			}
		}
	}
	h.URL = urlOf(name, at, public)
	h.Paths, h.Compose = slices.Compact(h.Paths), composeview.NamedPart(origin)
	return h
}

// urlOf returns the URL of the shortest path that is served, or "" if the name is not a plain DNS name.
func urlOf(name string, at endpoint, served []ingress.Rule) string {
	if validation.IsDNS1123Subdomain(name) != nil {
		return ""
	}
	u, defaultPort := url.URL{Scheme: "http", Host: name}, int32(rules.HTTPPort)
	if at.tls {
		u.Scheme, defaultPort = "https", rules.HTTPSPort
	}
	if at.port != 0 && at.port != defaultPort {
		u.Host = net.JoinHostPort(name, strconv.Itoa(int(at.port)))
	}
	for _, rule := range served {
		path := cmp.Or(rule.Match.Path.Value, "/")
		if rule.Match.Path.Type != ingress.Regex && (u.Path == "" || len(path) < len(u.Path)) {
			u.Path = path
		}
	}
	return u.String()
}

func (v *Viewer) services(app string) (all []Service) {
	for svc := range list[*corev1.Service](v.Objects, app) {
		s := Service{
			Item:     v.Health.itemOf(health.RefOf(svc)),
			Address:  cmp.Or(svc.Spec.ExternalName, svc.Spec.ClusterIP),
			selector: svc.Spec.Selector,
		}
		s.Compose, s.isInternal = composeview.NamedPart(svc), v.Health.isInternal(svc)
		s.Status = string(cmp.Or(svc.Spec.Type, corev1.ServiceTypeClusterIP))
		for _, lb := range svc.Status.LoadBalancer.Ingress {
			s.External = append(s.External, cmp.Or(lb.IP, lb.Hostname))
		}
		for _, port := range svc.Spec.Ports {
			s.Ports = append(s.Ports, portText(port))
		}
		all = append(all, s)
	}
	return all
}

// portText formats a port as kubectl does.
func portText(p corev1.ServicePort) string {
	protocol := cmp.Or(p.Protocol, corev1.ProtocolTCP)
	if p.NodePort != 0 {
		return fmt.Sprintf("%d:%d/%s", p.Port, p.NodePort, protocol)
	}
	return fmt.Sprintf("%d/%s", p.Port, protocol)
}
