package convert

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// routeBuilder is the state of addRoutes.
type routeBuilder struct {
	*converter
	traefik       *traefikSetup
	middlewares   map[string]*traefikSection
	namedServices map[string][]*traefikSection
	ownServices   map[*service][]*traefikSection
	backends      map[*traefikSection]traefikapi.TraefikService
	ports         map[*service]map[int32]project.Key // the ports that routers connect to, and where they are set
	sites         []*site
	skipped       []skippedRouter
}

// site is a router of Traefik, or the x-mainstay.host of a service. It becomes an IngressRoute.
type site struct {
	name    string
	owner   *service
	route   traefikapi.TraefikRoute
	hosts   []string // sorted; ingress.AnyHost if the rule also matches hosts that it does not name
	origins map[string]project.Key

	onHTTP, onHTTPS bool        // the entry points that it names
	inherited       []string    // the middlewares of those
	hasTLS          bool        // it has a tls label
	resolver        project.Key // the label that asks for a certificate, or nil
	tlsOptions      *config.Ref
	onlyRedirects   bool
}

// addRoutes converts the labels of Traefik, and x-mainstay.host.
func (c *converter) addRoutes(traefik *traefikSetup) {
	r := &routeBuilder{
		converter:     c,
		traefik:       traefik,
		middlewares:   map[string]*traefikSection{},
		namedServices: map[string][]*traefikSection{},
		ownServices:   map[*service][]*traefikSection{},
		backends:      map[*traefikSection]traefikapi.TraefikService{},
		ports:         map[*service]map[int32]project.Key{},
	}
	if traefik.isPresent {
		c.exports.traefik = &traefik.TraefikDefaults
	}
	r.addTraefikLabels()
	r.shareFileMiddlewares()
	for _, s := range c.all {
		r.addHosts(s)
	}
	r.shareAuthServers()
	r.moveSitesToPreview()
	secure := map[string]bool{}
	for _, site := range r.sites {
		for _, host := range site.hosts {
			r.use(hostResource, host, site.origins[""])
			if site.needsTLS() {
				secure[host] = true
			}
		}
	}
	for _, site := range r.sites {
		r.addIngressRoute(site, secure)
	}
	for _, s := range c.all {
		r.addBackend(s)
	}
}

func (r *routeBuilder) addTraefikLabels() {
	labels := &labelReader{report: r.report, defaults: r.defaults}
	for _, s := range slices.Concat(r.all, r.traefik.skipped) {
		labels.readLabels(s)
	}
	for _, group := range r.groupSections(labels.services) {
		r.namedServices[group[0].name] = group
	}
	for _, t := range labels.services {
		r.ownServices[t.owner] = append(r.ownServices[t.owner], t)
	}
	middlewares := r.groupSections(labels.middlewares)
	for _, group := range middlewares {
		r.middlewares[group[0].name] = group[0]
	}
	for _, group := range middlewares {
		r.addMiddleware(group[0])
	}
	for _, group := range r.groupSections(labels.routers) {
		r.addRouter(group)
	}
	r.checkSkippedRouters()
	for _, t := range labels.services {
		if _, isUsed := r.backends[t]; !isUsed && t.owner.pod != nil && len(r.skipped) == 0 {
			r.note(object.CodeNoEffect, t.key, "has no effect: no router of this project leads to this service")
		}
	}
	for _, s := range labels.withoutRouter {
		if len(r.ports[s])+len(r.ownServices[s]) == 0 {
			r.note(object.CodeNoEffect, s.key.Child("labels"), "the service gets no route, because its labels name "+
				"no router: add the label traefik.http.routers.NAME.rule")
			r.setNoteSubject(source.SubjectRoute, s.Name)
		}
	}
}

// addHosts converts x-mainstay.host.
func (r *routeBuilder) addHosts(s *service) {
	settings, key := r.project.ServiceSettings(s.Name), s.key.Child(project.ExtensionKey, "host")
	if len(settings.Host) == 0 {
		if settings.Port != 0 {
			r.refuse(object.CodeMissingField, s.key.Child(project.ExtensionKey, "port"), "needs a host: add one")
		}
		return
	}
	site := &site{name: s.name + composeview.HostRouteSuffix, owner: s, onHTTP: true}
	site.origins = map[string]project.Key{"": key}
	var matchers []string
	for _, host := range settings.Host {
		host = strings.ToLower(host)
		if host == "" && r.project.Preview != nil { // its variable need not be set, because the host is replaced
			host = s.name
		}
		if len(validation.IsDNS1123Subdomain(host)) > 0 || encrypted.HasPlaceholder(host) {
			r.refuse(object.CodeInvalidValue, key, "must be a host name in plain text, such as shop.example.com, "+
				"or a list of them")
			return
		}
		site.hosts, matchers = append(site.hosts, host), append(matchers, "Host(`"+host+"`)")
	}
	slices.Sort(site.hosts)
	for _, l := range allLabels(s) {
		if traefikGuard.MatchString(l.name()) {
			r.refuse(object.CodeConflict, key, "would bypass %s: remove that label, or add the host to its rule", l.key)
			return
		}
	}
	port, portKey := int32(settings.Port), s.key.Child(project.ExtensionKey, "port")
	if settings.Port == 0 {
		port = r.onlyPort(s, key, "add port to x-mainstay")
	} else if len(validation.IsValidPortNum(settings.Port)) > 0 {
		r.refuse(object.CodeInvalidValue, portKey, "must be from 1 to 65535")
	}
	backend := traefikapi.TraefikService{Name: r.backendFor(s, port, portKey), Port: intstr.FromInt32(port)}
	site.route = traefikapi.TraefikRoute{
		Match:    strings.Join(matchers, " || "),
		Services: []traefikapi.TraefikService{backend},
	}
	site.hasTLS = r.cluster.Certificates != nil && !slices.ContainsFunc(site.hosts, isPrivateHost)
	r.sites = append(r.sites, site)
}

// traefikGuard matches the labels that may restrict access to a service, also in Traefik 1.
var traefikGuard = regexp.MustCompile(`^traefik\.(.*\.(middlewares|entrypoints|tls\.options)$|.*frontend\.)`)

// imagePort stands for podspec.ExposedPort, which only the service's node knows.
const imagePort = 0

// traefikPort returns the port for a service without a port label.
func (r *routeBuilder) traefikPort(s *service, key project.Key, remedy string) int32 {
	hasOwnNetwork := s == s.pod.owner && !s.pod.template.Spec.HostNetwork
	podListsAllPorts := len(s.Ports) == 0 || !needsBalancer(s)
	if listedPort(s) == 0 && hasOwnNetwork && podListsAllPorts {
		return imagePort
	}
	return r.onlyPort(s, key, remedy)
}

// onlyPort is like listedPort, but refuses a service that has no such port.
func (r *routeBuilder) onlyPort(s *service, key project.Key, remedy string) int32 {
	if port := listedPort(s); port != 0 {
		return port
	}
	r.refuse(object.CodeMissingField, key, "the port is not known, because service %s does not list exactly one "+
		"under ports or expose: %s", s.Name, remedy)
	return 1
}

// listedPort returns the TCP port that a service lists, or 0 unless there is exactly one.
func listedPort(s *service) int32 {
	ports := map[string]bool{}
	for _, p := range s.Ports {
		if p.Protocol == "" || p.Protocol == "tcp" {
			ports[fmt.Sprint(p.Target)] = true
		}
	}
	for _, p := range s.Expose {
		if number, protocol, _ := strings.Cut(p, "/"); protocol == "" || protocol == "tcp" {
			ports[number] = true
		}
	}
	port, err := strconv.ParseUint(strings.Join(slices.Collect(maps.Keys(ports)), ","), 10, 16)
	if err != nil {
		return 0
	}
	return int32(port)
}

// backendFor returns the name of the Service through which routers reach a port of a service.
func (r *routeBuilder) backendFor(s *service, port int32, key project.Key) string {
	if r.ports[s] == nil {
		r.ports[s] = map[int32]project.Key{}
	}
	r.ports[s][port] = key
	s.hasRoute = true
	return backendName(s.Name)
}

func backendName(service string) string { return objectName("route-" + objectName(service)) }

// addBackend adds the Service for routers. Unlike the one with the service's own name, it omits unhealthy containers.
func (r *routeBuilder) addBackend(s *service) {
	if len(r.ports[s]) == 0 {
		return
	}
	r.refuseOtherGuards(s)
	backend := &corev1.Service{
		ObjectMeta: r.ownedBy(s, backendName(s.Name)),
		Spec:       corev1.ServiceSpec{Selector: r.selector(s)},
	}
	origins := r.add(backend, s.key).Origins
	for i, port := range slices.Sorted(maps.Keys(r.ports[s])) {
		origins[fmt.Sprintf("spec.ports[%d]", i)] = r.ports[s][port]
		backend.Spec.Ports = append(backend.Spec.Ports, r.servicePort(s, port))
	}
}

// servicePort returns the entry for a port in the Service for routers.
func (r *routeBuilder) servicePort(s *service, port int32) corev1.ServicePort {
	if port != imagePort {
		return corev1.ServicePort{Name: fmt.Sprint("tcp-", port), Port: port, TargetPort: intstr.FromInt32(port)}
	}
	unused := int32(rules.HTTPPort)
	for r.ports[s][unused] != nil {
		unused++
	}
	name := podspec.ExposedPortName
	return corev1.ServicePort{Name: name, Port: unused, TargetPort: intstr.FromString(name)}
}

// otherGuard matches the labels with which other proxies restrict access: caddy-docker-proxy, SWAG, GoDoxy, Pangolin,
// BunkerWeb and Nginx Proxy Manager.
var otherGuard = regexp.MustCompile(`^(caddy|swag|proxy|pangolin|bunkerweb|npm)[._].*` +
	`(auth|remote_ip|client_ip|import|middlewares|whitelist|allowlist|access_?list|abort|respond)`)

// refuseOtherGuards refuses the guards of other proxies on a service that routers reach.
func (r *routeBuilder) refuseOtherGuards(s *service) {
	const text = "guards the service in another proxy, but its route would bypass that: " +
		"replace it with a middleware in Traefik's labels, or remove the route"
	for _, l := range allLabels(s) {
		isMatcher := strings.HasPrefix(l.name(), "caddy") && strings.Contains(l.value, "_ip ")
		if otherGuard.MatchString(l.name()) || isMatcher {
			r.refuse(object.CodeUnsupportedField, l.key, "%s", text)
			return
		}
	}
	if access := s.Environment["NETWORK_ACCESS"]; access != nil && s.Environment["VIRTUAL_HOST"] != nil &&
		*access != "external" {
		r.refuse(object.CodeUnsupportedField, s.key.Child("environment", "NETWORK_ACCESS"), "%s", text)
	}
}

// needsTLS reports whether a site is only for HTTPS.
func (s *site) needsTLS() bool { return s.hasTLS || s.onHTTPS && !s.onHTTP }

// addIngressRoute adds the route of a site. secure has the hosts for which the project has a site that needs TLS.
func (r *routeBuilder) addIngressRoute(s *site, secure map[string]bool) {
	route := &traefikapi.IngressRoute{ObjectMeta: r.ownedBy(s.owner, s.name)}
	route.Spec.Routes = []traefikapi.TraefikRoute{s.route}
	// Most users turn TLS on for a whole entry point, so a router without tls labels gets HTTPS too. Beside a router
	// for HTTPS, either choice may open the site: one that redirects would lead past the other's middlewares, and one
	// that guards a path would be missing.
	hasPartner := secure[ingress.AnyHost] || slices.ContainsFunc(s.hosts, func(host string) bool {
		return secure[host] || host == ingress.AnyHost && len(secure) > 0
	})
	switch {
	case s.needsTLS():
		route.Spec.EntryPoints, route.Spec.TLS = []string{"websecure"}, r.tlsOf(s)
	case s.onHTTP && !s.onHTTPS, hasPartner && (s.onlyRedirects || len(s.route.Middlewares) == 0):
		route.Spec.EntryPoints = []string{"web"}
	case hasPartner:
		r.refuse(object.CodeMissingField, s.origins[""], "another router serves this host with TLS, and whether this "+
			"one does depends on Traefik's own configuration: give it the label tls=true, or entrypoints=web")
		return
	default:
		route.Spec.EntryPoints = []string{"web", "websecure"}
		if tls := r.tlsOf(s); tls.SecretName != "" {
			route.Spec.EntryPoints, route.Spec.TLS = []string{"websecure"}, tls
		}
	}
	r.add(route, nil).Origins = s.origins
}

// tlsOf returns the TLS settings of a site. Sites that start with the same host share a certificate.
func (r *routeBuilder) tlsOf(s *site) *traefikapi.TraefikTLS {
	tls := &traefikapi.TraefikTLS{Options: s.tlsOptions}
	named := slices.DeleteFunc(slices.Clone(s.hosts), func(host string) bool { return strings.Contains(host, "*") })
	switch {
	case r.project.Preview != nil: // all previews share a certificate
	case r.cluster.Certificates == nil && s.resolver != nil:
		r.note(object.CodeInvalidCertificate, s.resolver, "gets no certificate, so browsers will warn: add "+
			"spec.certificates with authority, contact and acceptTerms to %s", source.ClusterFile)
	case r.cluster.Certificates == nil:
	case len(named) == 0 && s.resolver != nil:
		r.note(object.CodeInvalidCertificate, s.resolver, "gets no certificate, because the rule names no Host: "+
			"declare a Certificate, and name its Secret in a TLSStore")
	case s.resolver != nil || len(named) > 0 && !slices.ContainsFunc(named, isPrivateHost):
		tls.SecretName = objectName(named[0]) + ".tls"
	}
	return tls
}

var privateDomain = regexp.MustCompile(`^[^.]*$|\.(localhost|local|localdomain|lan|home|internal|arpa)$`)

// isPrivateHost reports whether public CAs refuse a host. A certificate that never comes would be a lasting fault.
func isPrivateHost(host string) bool {
	_, notAddress := netip.ParseAddr(host)
	return notAddress == nil || privateDomain.MatchString(host)
}
