package hosts

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/url"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/rules"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// The only paths that routers forward to the servers.
const (
	uiPath      = "/ui"
	WebhookPath = "/hooks/forge"
)

// UIURL returns the web UI's public URL, such as "https://ops.example.com/ui/", or "" if it has none. If the servers
// disagree, the first by name that has one decides.
func UIURL(r state.Reader) string { return PublicURLsOf(r).UI }

// PublicURLs are the addresses under which servers can be reached from outside. Each may be "".
type PublicURLs struct{ UI, Webhook string }

// PublicURLsOf returns the cluster's. If the servers disagree, the first by name that has a URL decides.
func PublicURLsOf(r state.Reader) (urls PublicURLs) {
	for server := range state.List[*object.Server](r, "") {
		urls.UI, urls.Webhook = cmp.Or(urls.UI, server.Spec.UIURL), cmp.Or(urls.Webhook, server.Spec.WebhookURL)
	}
	return urls
}

// RoutedName returns the host name under which routers serve a public URL. It is "" if they do not, because the URL has
// a port or an IP address.
func RoutedName(publicURL string) string {
	u, err := url.Parse(publicURL)
	if err != nil || u.Port() != "" {
		return ""
	}
	if _, err := netip.ParseAddr(u.Hostname()); err == nil {
		return ""
	}
	return u.Hostname()
}

// Names returns the host names that routers serve, each once.
func (u PublicURLs) Names() []string {
	names := slices.Compact([]string{RoutedName(u.UI), RoutedName(u.Webhook)})
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// Keys returns the keys of the Hosts for Names.
func (u PublicURLs) Keys() (keys []string) {
	for _, name := range u.Names() {
		keys = append(keys, ingress.Key(name, rules.HTTPPort), ingress.Key(name, rules.HTTPSPort))
	}
	return keys
}

// Secrets returns the Secrets with the certificates for Names.
func (u PublicURLs) Secrets() (keys []state.Key) {
	for _, name := range u.Names() {
		keys = append(keys, u.secretOf(name))
	}
	return keys
}

func (u PublicURLs) secretOf(name string) state.Key {
	if name == RoutedName(u.UI) {
		return state.Key{Namespace: object.UINamespace, Name: object.UISecret}
	}
	return state.Key{Namespace: object.UINamespace, Name: object.WebhookSecret}
}

// host returns the servers' Host for a key. Ingresses and routes never contribute to it, because a commit could then
// send users' sessions, or the webhook's secret, to a Pod.
func (u PublicURLs) host(key string) (*ingress.Host, bool) {
	for _, name := range u.Names() {
		switch key {
		case ingress.Key(name, rules.HTTPPort):
			toHTTPS := uiRedirect(ingress.Path{Type: ingress.Prefix, Value: "/"}, ingress.Redirect{Scheme: "https"})
			return &ingress.Host{Name: name, Port: rules.HTTPPort, Rules: []ingress.Rule{toHTTPS}}, true
		case ingress.Key(name, rules.HTTPSPort):
			secret := u.secretOf(name)
			tls := &ingress.TLS{Certificates: []ingress.Secret{{Namespace: secret.Namespace, Name: secret.Name}}}
			return &ingress.Host{Name: name, Port: rules.HTTPSPort, TLS: tls, Rules: u.rulesOf(name)}, true
		}
	}
	return nil, false
}

func (u PublicURLs) rulesOf(name string) (all []ingress.Rule) {
	if name == RoutedName(u.Webhook) {
		path := ingress.Path{Type: ingress.Exact, Value: WebhookPath}
		all = append(all, forwardToServers(ingress.Match{Path: path, Method: http.MethodPost}))
	}
	if name == RoutedName(u.UI) {
		path := &ingress.PathChange{Type: ingress.ReplaceAll, Value: uiPath + "/"}
		toUI := uiRedirect(ingress.Path{Type: ingress.Exact, Value: "/"}, ingress.Redirect{Path: path})
		ui := forwardToServers(ingress.Match{Path: ingress.Path{Type: ingress.Prefix, Value: uiPath}})
		// The UI takes no tokens. Without them, the API stays closed even if a path should ever slip through.
		ui.Filters.Request.Remove = []string{"Authorization"}
		all = append(all, toUI, ui)
	}
	return all
}

var uiOrigin = ingress.RouteRef{Kind: "Service", Namespace: object.UINamespace, Name: object.UIService}

func uiRedirect(from ingress.Path, to ingress.Redirect) ingress.Rule {
	to.Status = http.StatusFound
	return ingress.Rule{Origin: uiOrigin, Match: ingress.Match{Path: from}, Filters: ingress.Filters{Redirect: &to}}
}

func forwardToServers(match ingress.Match) ingress.Rule {
	return ingress.Rule{
		Origin: uiOrigin,
		Match:  match,
		Backends: []ingress.Backend{{
			Namespace: object.UINamespace,
			Service:   object.UIService,
			Port:      rules.HTTPSPort,
			Protocol:  ingress.HTTPS,
			Weight:    1,
		}},
	}
}
