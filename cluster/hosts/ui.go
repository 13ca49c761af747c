package hosts

import (
	"net/http"
	"net/netip"
	"net/url"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// UIURL returns the web UI's public URL, such as "https://ops.example.com/ui/", or "" if it has none. If the servers
// disagree, the first by name that has one decides.
func UIURL(r state.Reader) string {
	for server := range state.List[*object.Server](r, "") {
		if server.Spec.UIURL != "" {
			return server.Spec.UIURL
		}
	}
	return ""
}

// UIName returns the host name under which routers serve the web UI at a public URL. It is "" if they do not, because
// the URL has a port or an IP address.
func UIName(publicURL string) string {
	u, err := url.Parse(publicURL)
	if err != nil || u.Port() != "" {
		return ""
	}
	if _, err := netip.ParseAddr(u.Hostname()); err == nil {
		return ""
	}
	return u.Hostname()
}

// UIKeys returns the keys of the Hosts for the web UI at a public URL. There are none if routers do not serve it.
func UIKeys(publicURL string) []string {
	name := UIName(publicURL)
	if name == "" {
		return nil
	}
	return []string{ingress.Key(name, rules.HTTPPort), ingress.Key(name, rules.HTTPSPort)}
}

// UISecret returns the Secret with the web UI's certificate. ok is false if routers do not serve the web UI.
func UISecret(r state.Reader) (secret state.Key, ok bool) {
	return state.Key{Namespace: object.UINamespace, Name: object.UISecret}, UIName(UIURL(r)) != ""
}

// uiHost returns the web UI's Host for a key. Ingresses and routes never contribute to it, because a commit could then
// send users' sessions to a Pod.
func uiHost(r state.Reader, key string) (*ingress.Host, bool) {
	name := UIName(UIURL(r))
	switch {
	case name == "":
	case key == ingress.Key(name, rules.HTTPPort):
		toHTTPS := uiRedirect(ingress.Path{Type: ingress.Prefix, Value: "/"}, ingress.Redirect{Scheme: "https"})
		return &ingress.Host{Name: name, Port: rules.HTTPPort, Rules: []ingress.Rule{toHTTPS}}, true
	case key == ingress.Key(name, rules.HTTPSPort):
		path := &ingress.PathChange{Type: ingress.ReplaceAll, Value: uiPath + "/"}
		toUI := uiRedirect(ingress.Path{Type: ingress.Exact, Value: "/"}, ingress.Redirect{Path: path})
		return &ingress.Host{
			Name:  name,
			Port:  rules.HTTPSPort,
			TLS:   &ingress.TLS{Certificates: []ingress.Secret{{Namespace: object.UINamespace, Name: object.UISecret}}},
			Rules: []ingress.Rule{toUI, uiRule()},
		}, true
	}
	return nil, false
}

// uiPath is the only path that routers forward to the servers.
const uiPath = "/ui"

var uiOrigin = ingress.RouteRef{Kind: "Service", Namespace: object.UINamespace, Name: object.UIService}

func uiRedirect(from ingress.Path, to ingress.Redirect) ingress.Rule {
	to.Status = http.StatusFound
	return ingress.Rule{Origin: uiOrigin, Match: ingress.Match{Path: from}, Filters: ingress.Filters{Redirect: &to}}
}

func uiRule() ingress.Rule {
	return ingress.Rule{
		Origin: uiOrigin,
		Match:  ingress.Match{Path: ingress.Path{Type: ingress.Prefix, Value: uiPath}},
		// The UI takes no tokens. Without them, the API stays closed even if a path should ever slip through.
		Filters: ingress.Filters{Request: ingress.Headers{Remove: []string{"Authorization"}}},
		Backends: []ingress.Backend{{
			Namespace: object.UINamespace,
			Service:   object.UIService,
			Port:      rules.HTTPSPort,
			Protocol:  ingress.HTTPS,
			Weight:    1,
		}},
	}
}
