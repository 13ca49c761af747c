package traefikapi

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
)

// entryPoints maps the usual names of Traefik's entry points to ports.
var entryPoints = map[string]int32{"web": 80, "http": 80, "websecure": 443, "https": 443}

// UnknownEntryPoint is the message for an entry point for which IsEntryPoint is false.
const UnknownEntryPoint = "routers have only the entry points web (port 80) and websecure (port 443), " +
	"which are open on all addresses of the nodes: use one of them, with an ipAllowList for a private site"

// IsEntryPoint reports whether routers know an entry point.
func IsEntryPoint(name string) bool { return entryPoints[name] != 0 }

// NoopService is Traefik's backend for routes that only redirect.
const NoopService = "noop@internal"

// RouteHosts returns the names of the Hosts of an IngressRoute, sorted. If they include ingress.AnyHost, its rules may
// also apply to every other Host.
func RouteHosts(r *IngressRoute) (names []string) {
	for i := range r.Spec.Routes {
		if c, err := traefik.ParseRule(r.Spec.Routes[i].Match, r.Spec.Routes[i].Syntax); err == nil {
			names = append(names, traefik.Hosts(c)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// RouteOptions returns the reference to the TLS options of an IngressRoute, in the form that traefik.Candidates takes.
// It is "" for the default options, which need not be declared.
func RouteOptions(r *IngressRoute) string {
	if r.Spec.TLS == nil || r.Spec.TLS.Options == nil || IsDefaultOptions(r.Spec.TLS.Options.Name) {
		return ""
	}
	return traefik.Reference(*r.Spec.TLS.Options, r.Namespace).Name
}

// IsDefaultOptions reports whether a reference names no TLSOption, or the one for all hosts.
func IsDefaultOptions(name string) bool { return name == "" || name == TraefikDefault }

// EntryPointPort returns the port of an entry point, or 0 if routers do not know it.
func EntryPointPort(name string) int32 { return entryPoints[name] }
