package convert

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

const previewUser = "preview"

// webPort is a container's port that production publishes on all addresses.
type webPort struct {
	service string
	port    int32
}

// moveSitesToPreview gives all sites of a preview the preview's hosts, scheme and middlewares.
func (r *routeBuilder) moveSitesToPreview() {
	preview := r.project.Preview
	if preview == nil {
		return
	}
	if preview.DataFrom != "" || len(preview.Restored) > 0 { // a volume keeps its data when dataFrom is removed
		r.requirePassword(project.Key{"volumes"}, "would show the data of spec.previews.dataFrom to everyone")
	}
	r.sites = slices.DeleteFunc(r.sites, func(s *site) bool { return s.onlyRedirects })
	if len(r.sites) == 0 {
		r.addSiteForPort()
	}
	hosts, middlewares := previewHosts(r.sites, preview.Host), r.addPreviewMiddlewares()
	for _, s := range r.sites {
		if !s.moveTo(hosts, preview.Host) {
			r.refuse(object.CodeUnsupportedValue, s.origins[""], "cannot be moved to a preview's host: use Host()")
		}
		if s.tlsOptions != nil {
			r.refuse(object.CodeUnsupportedValue, s.origins[""], "has TLS options, which a preview cannot apply")
		}
		s.route.Middlewares = slices.Concat(middlewares, s.route.Middlewares)
		s.onHTTP, s.onHTTPS = true, false
		s.hasTLS = preview.HTTPS
	}
}

// addSiteForPort serves a project without a host at its port 80, or at the only port that it publishes.
func (r *routeBuilder) addSiteForPort() {
	i := slices.IndexFunc(r.webPorts, func(p webPort) bool { return p.port == 80 || len(r.webPorts) == 1 })
	if i < 0 {
		return
	}
	s, port := r.all.named(r.webPorts[i].service), r.webPorts[i].port
	key, host := s.key.Child("ports"), r.project.Preview.Host
	r.requirePassword(key, "may be behind a firewall, but a preview is not")
	added := &site{name: s.name, owner: s, hosts: []string{host}, origins: map[string]project.Key{"": key}}
	backend := traefikapi.TraefikService{Name: r.backendFor(s, port, key), Port: intstr.FromInt32(port)}
	added.route.Match, added.route.Services = "Host(`"+host+"`)", []traefikapi.TraefikService{backend}
	r.sites = append(r.sites, added)
}

// requirePassword refuses a preview unless the cluster's owner has chosen a password, or chosen to have none.
func (r *routeBuilder) requirePassword(key project.Key, why string) {
	if _, isDecided := r.project.Preview.Variables[source.PreviewPasswordVariable]; !isDecided {
		const text = "%s: set %s in the previews' envFile, or set it to nothing for a public preview"
		r.refuse(object.CodeUnsupportedValue, key, text, why, source.PreviewPasswordVariable)
	}
}

func isPattern(host string) bool { return strings.Contains(host, "*") }

// previewHosts maps the hosts of a project to those of its preview. The shortest gets the main host. Any other gets its
// first label as a suffix, so that one wildcard covers them all.
func previewHosts(sites []*site, main string) map[string]string {
	name, domain, _ := strings.Cut(main, ".")
	hosts := map[string]string{}
	for _, s := range sites {
		for _, host := range s.hosts {
			if label, _, _ := strings.Cut(host, "."); !isPattern(host) {
				hosts[host] = name + "-" + label + "." + domain
			}
		}
	}
	if hosts[main] == "" && len(hosts) > 0 {
		hosts[slices.MinFunc(sortedKeys(hosts), func(a, b string) int { return len(a) - len(b) })] = main
	}
	hosts[main] = main
	return hosts
}

var quotedText = regexp.MustCompile("`[^`]*`|\"[^\"]*\"")

// moveTo replaces the hosts in a site's rule. It reports whether the rule then matches no other host.
func (s *site) moveTo(hosts map[string]string, main string) bool {
	s.route.Match = quotedText.ReplaceAllStringFunc(s.route.Match, func(quoted string) string {
		quote, text := quoted[:1], quoted[1:len(quoted)-1]
		return quote + cmp.Or(hosts[strings.ToLower(text)], text) + quote
	})
	if slices.ContainsFunc(s.hosts, isPattern) {
		s.route.Match = "Host(`" + main + "`) && (" + s.route.Match + ")"
	}
	condition, err := traefik.ParseRule(s.route.Match, s.route.Syntax)
	if err != nil {
		return false
	}
	s.hosts = traefik.Hosts(condition)
	own := slices.Collect(maps.Values(hosts))
	return !slices.ContainsFunc(s.hosts, func(host string) bool { return !slices.Contains(own, host) })
}

// addPreviewMiddlewares keeps search engines out, and asks for the password if there is one.
func (r *routeBuilder) addPreviewMiddlewares() (refs []config.Ref) {
	add := func(name string, spec config.Middleware) {
		r.add(&traefikapi.Middleware{ObjectMeta: r.meta(name), Spec: spec}, nil)
		refs = append(refs, config.Ref{Name: name})
	}
	headers := &config.Headers{CustomResponseHeaders: map[string]string{"X-Robots-Tag": "noindex, nofollow"}}
	add("preview.noindex", config.Middleware{Headers: headers})
	if password := r.project.Preview.Variables[source.PreviewPasswordVariable]; password != "" {
		secret := &corev1.Secret{ObjectMeta: r.meta("preview.password"), Type: corev1.SecretTypeBasicAuth}
		secret.StringData = map[string]string{
			corev1.BasicAuthUsernameKey: previewUser,
			corev1.BasicAuthPasswordKey: password,
		}
		r.add(secret, nil)
		add(secret.Name, config.Middleware{BasicAuth: &config.BasicAuth{Secret: secret.Name, RemoveHeader: true}})
	}
	return refs
}
