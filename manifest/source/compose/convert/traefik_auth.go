package convert

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// authAddress returns the address of an authentication service. Routers do not resolve the names of services, so such
// a name is replaced by that of a Service with the port.
func (r *routeBuilder) authAddress(l traefikLabel) string {
	backend, err := ingress.AuthBackend(l.value, r.namespace.Name)
	if err != nil { // validation reports it
		return l.value
	}
	u, _ := url.Parse(l.value)
	server := authServerOf(u)
	switch s := r.serviceByHost(server.host); {
	case s != nil:
		u.Host = r.backendFor(s, server.port, l.key)
	case backend != nil && !strings.Contains(server.host, "."):
		u.Host = cmp.Or(r.backendInOtherProject(l, server), server.host)
	default:
		return l.value
	}
	u.Host = net.JoinHostPort(u.Host, strconv.Itoa(int(server.port)))
	return u.String()
}

func authServerOf(u *url.URL) authServer {
	port, _ := strconv.Atoi(u.Port())
	port = cmp.Or(port, map[string]int{ingress.HTTP: 80, ingress.HTTPS: 443}[u.Scheme])
	return authServer{strings.ToLower(u.Hostname()), int32(port)}
}

// backendInOtherProject returns the host name of the Service for an authentication service, or "" if it is refused.
func (r *routeBuilder) backendInOtherProject(l traefikLabel, server authServer) string {
	r.exports.authServers = append(r.exports.authServers, server)
	switch peers := r.imports.AuthServers[server.host]; len(peers) {
	case 0:
		r.refuse(object.CodeInvalidReference, l.key, "names no service of this project, and none on a network that "+
			"another project shares: correct the name, or move the middleware's labels to the authentication service")
	case 1:
		return backendName(peers[0].Service) + "." + peers[0].Namespace + ".svc"
	default:
		r.refuse(object.CodeInvalidReference, l.key, "names a service in both %s and %s: give the authentication "+
			"service a container_name of its own, and use that", peers[0].Namespace, peers[1].Namespace)
	}
	return ""
}

// shareAuthServers exports the services that other projects reach, and adds the ports that they authenticate at.
func (r *routeBuilder) shareAuthServers() {
	networks := networkBuilder{report: r.report}
	for _, s := range r.all {
		if slices.ContainsFunc(networks.networksOf(s.pod.owner), func(n network) bool { return n.isShared }) {
			for _, host := range hostNames(s) {
				r.exports.hosts = withEntry(r.exports.hosts, host, s.Name)
			}
		}
		for _, port := range r.imports.AuthPorts[s.Name] {
			if r.ports[s][port] == nil {
				r.backendFor(s, port, s.key)
			}
		}
	}
}

// serviceByHost returns the service that has a host name on a network, or nil.
func (r *routeBuilder) serviceByHost(host string) *service {
	for _, s := range r.all {
		if slices.Contains(hostNames(s), host) {
			return s
		}
	}
	return nil
}

// hostNames returns the names of a service on its networks, in lower case.
func hostNames(s *service) []string {
	names := []string{s.Name, s.dockerName, cmp.Or(s.Hostname, s.Name)}
	for _, network := range s.Networks {
		if network != nil {
			names = append(names, network.Aliases...)
		}
	}
	for i, name := range names {
		names[i] = strings.ToLower(name)
	}
	return names
}
