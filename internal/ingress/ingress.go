// Package ingress describes how the routers on the nodes handle HTTP requests from outside the cluster. It does no I/O.
// On the servers, packages rules and gateway compute Hosts from Ingresses and Gateway API objects. The network feed
// delivers the Hosts to the nodes. Start at Host.
package ingress

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"
)

// AnyHost is the name of the fallback Host, which serves the names that no other Host on its port matches.
const AnyHost = "*"

// Host is one host name on one port of the nodes. It handles every request for that name and port. If none of its rules
// matches, the response is 404; wildcard Hosts are tried only if FallbackLimit is set.
type Host struct {
	// Name is in lower case. In "*.example.com" the wildcard matches exactly one label, as in an Ingress. In
	// "**.example.com" it matches one or more, as in the Gateway API. See Find for the order of precedence.
	Name string `json:"name"`
	Port int32  `json:"port"`
	TLS  *TLS   `json:"tls,omitempty"` // nil for plain HTTP; a port's Hosts all use TLS, or none does
	// FallbackLimit names the widest Host to fall back to. If no rule of this Host matches, the Hosts from BroaderHosts
	// are tried in order, up to and including FallbackLimit. It is empty if there is no fallback.
	FallbackLimit string `json:"within,omitempty"`
	// Rules are in order of precedence: the first one that matches a request wins.
	Rules []Rule `json:"rules,omitempty"`
}

// TLS holds the certificates of a Host.
type TLS struct {
	// Certificates names Secrets with the keys tls.crt and tls.key. The router uses the first certificate that is valid
	// for the host name that the client requested. If none is usable, it uses a self-signed certificate.
	Certificates []Secret `json:"certificates,omitempty"`
}

// Secret names a Secret that routers need. Only nodes that run a router receive it.
type Secret struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// RouteRef is the object that a rule comes from, for logs, metrics and messages.
type RouteRef struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// Rule describes how matching requests are handled: they are checked against Limits, pass the Middlewares, are modified
// by Filters, and are forwarded to one of the Backends.
type Rule struct {
	Origin   RouteRef  `json:"origin"`
	Match    Match     `json:"match"`
	Limits   Limits    `json:"limits,omitzero"`
	Filters  Filters   `json:"filters,omitzero"`
	Backends []Backend `json:"backends,omitempty"` // if empty, requests get 503 or a redirect from Filters
	Timeouts Timeouts  `json:"timeouts,omitzero"`

	Middlewares []Middleware `json:"middlewares,omitempty"`
	Priority    int64        `json:"priority,omitempty"` // higher ones are tried first; 0 for none; see Sort
}

// Backend is a port of a Service that gets a share of the requests. If Service is empty, those requests get a 500
// response.
type Backend struct {
	Namespace string `json:"namespace"`
	Service   string `json:"service"`
	Port      int32  `json:"port,omitempty"`     // the Service's port, not that of its Pods
	PortName  string `json:"portName,omitempty"` // names the port if Port is 0
	// Protocol is one of the constants below. If it is empty, the appProtocol of the Service's port decides.
	Protocol string  `json:"protocol,omitempty"`
	Weight   int32   `json:"weight"`           // relative share of the requests; 0 gets none
	Filters  Filters `json:"filters,omitzero"` // for this backend only; applied after the rule's filters
	// EndpointHost sends the Pod's address as the Host header, instead of the name that the client requested.
	EndpointHost bool `json:"endpointHost,omitempty"`
}

// Protocols of a Backend.
const (
	HTTP  = "http"  // HTTP/1.1, WebSockets included
	H2C   = "h2c"   // HTTP/2 without TLS, as used by gRPC
	HTTPS = "https" // HTTP/1.1 or HTTP/2 over TLS; the certificate is not checked, as in ingress-nginx
)

// Key identifies a Host in the network feed.
func (h *Host) Key() string { return Key(h.Name, h.Port) }

// Key returns the key of the Host with a name and a port.
func Key(name string, port int32) string { return name + ":" + strconv.Itoa(int(port)) }

// NameOf returns the name in a Host's key.
func NameOf(key string) string {
	name, _, _ := strings.Cut(key, ":")
	return name
}

// Secrets returns all Secrets that a router needs to serve the Host, sorted and without duplicates.
func (h *Host) Secrets() []Secret {
	var all []Secret
	if h.TLS != nil {
		all = append(all, h.TLS.Certificates...)
	}
	for i := range h.Rules {
		if auth := h.Rules[i].Limits.BasicAuth; auth != nil {
			all = append(all, auth.Users)
		}
		for _, m := range h.Rules[i].Middlewares {
			if m.Login != nil {
				all = append(all, m.Login.Users)
			}
		}
	}
	slices.SortFunc(all, func(a, b Secret) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
	})
	return slices.Compact(all)
}

// Find returns the entry of hosts for the Host that serves a name. It tries the exact name, then "*." in place of the
// first label, then "**." wildcards from most to least specific, and finally AnyHost. name must be in lower case and
// have no port.
func Find[T any](hosts map[string]T, name string) (found T, ok bool) {
	if found, ok = hosts[name]; ok {
		return found, true
	}
	_, parent, hasParent := strings.Cut(name, ".")
	if found, ok = hosts["*."+parent]; ok && hasParent {
		return found, true
	}
	for hasParent {
		if found, ok = hosts["**."+parent]; ok {
			return found, true
		}
		_, parent, hasParent = strings.Cut(parent, ".")
	}
	found, ok = hosts[AnyHost]
	return found, ok
}

// BroaderHosts yields the wildcard Host names that match everything that name matches, and more: "**." wildcards from
// most to least specific, and finally AnyHost.
func BroaderHosts(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		_, parent, hasParent := strings.Cut(name, ".")
		for hasParent {
			if broader := "**." + parent; broader != name && !yield(broader) {
				return
			}
			_, parent, hasParent = strings.Cut(parent, ".")
		}
		if name != AnyHost {
			yield(AnyHost)
		}
	}
}

// MaxHold is how long a request or a connection is held while a Pod is being replaced.
const MaxHold = 30 * time.Second

// Backends yields the backends of all rules, without mirrors and authentication services.
func (h *Host) Backends() iter.Seq[*Backend] {
	return func(yield func(*Backend) bool) {
		for i := range h.Rules {
			for j := range h.Rules[i].Backends {
				if !yield(&h.Rules[i].Backends[j]) {
					return
				}
			}
		}
	}
}
