package rules

import (
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
)

// traefikPrefix is the prefix of Traefik's annotations.
const traefikPrefix = "traefik.ingress.kubernetes.io/"

// traefikSettings holds the parsed Traefik annotations of an Ingress.
type traefikSettings struct {
	middlewares []ingress.Middleware
	entryPoints []string
	tls         bool
	resolver    bool
	priority    int64
}

// traefikReaders maps each supported annotation, without traefikPrefix, to its reader.
var traefikReaders = map[string]annotationReader{
	"router.middlewares": readMiddlewares,
	"router.entrypoints": readEntryPoints,
	"router.priority":    readPriority,
	"router.tls":         func(s *settings, value string) string { return readBool(&s.traefik.tls, value) },
	"router.tls.certresolver": func(s *settings, value string) string {
		s.traefik.resolver = value != ""
		return ""
	},
	"router.tls.options": func(_ *settings, value string) string {
		if traefikapi.IsDefaultOptions(value) {
			return ""
		}
		return "routers have one set of TLS options, and do not check client certificates: remove it"
	},
}

func readMiddlewares(s *settings, value string) (problem string) {
	for _, name := range commaList(value) {
		s.traefik.middlewares = append(s.traefik.middlewares, ingress.Middleware{Name: name})
		if err := traefik.CheckReference(name); err != nil {
			problem = err.Error()
		} else if !strings.Contains(name, "@") {
			problem = "must name each Middleware as NAMESPACE-NAME@kubernetescrd"
		}
	}
	return problem
}

func readEntryPoints(s *settings, value string) string {
	s.traefik.entryPoints = commaList(value)
	for _, name := range s.traefik.entryPoints {
		if !traefikapi.IsEntryPoint(name) {
			return traefikapi.UnknownEntryPoint
		}
	}
	return ""
}

func readPriority(s *settings, value string) string {
	var err error
	if s.traefik.priority, err = strconv.ParseInt(value, 10, 64); err != nil {
		return `must be a whole number, such as "100"`
	}
	return ""
}

// commaList splits text at commas and white space.
func commaList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

// ports returns whether the annotations allow plain HTTP, and whether they ask for TLS.
func (t *traefikSettings) ports() (plain, secure bool) {
	return portsOf(t.entryPoints, t.tls || t.resolver)
}

// isPlainOnly reports whether the annotations limit an Ingress to plain HTTP.
func (t *traefikSettings) isPlainOnly() bool {
	_, secure := t.ports()
	return len(t.entryPoints) > 0 && !secure
}

// ServesPlain reports whether an Ingress serves a host over plain HTTP, instead of redirecting to HTTPS.
func ServesPlain(ing *networkingv1.Ingress, host string) bool {
	s, _ := settingsOf(ing)
	plain, _ := s.traefik.ports()
	redirects := HasCertificate(ing, host) && s.redirectsToHTTPS(ing) || s.forceRedirect && tlsOf(host, ing) != nil
	return s.traefik.isPlainOnly() || plain && !redirects
}

// TLS returns spec.tls of an Ingress, with an entry for all hosts if Traefik's annotations ask for one.
func TLS(ing *networkingv1.Ingress) []networkingv1.IngressTLS {
	var s settings
	for _, name := range []string{"router.entrypoints", "router.tls", "router.tls.certresolver"} {
		if value, set := ing.Annotations[traefikPrefix+name]; set {
			traefikReaders[name](&s, strings.TrimSpace(value))
		}
	}
	if _, secure := s.traefik.ports(); !secure {
		return slices.Clip(ing.Spec.TLS)
	}
	var added networkingv1.IngressTLS
	hasSecret := func(tls networkingv1.IngressTLS) bool { return tls.SecretName != "" }
	if s.traefik.resolver && !slices.ContainsFunc(ing.Spec.TLS, hasSecret) {
		added.SecretName = resolverSecret(ing.Name)
	}
	return append(slices.Clip(ing.Spec.TLS), added)
}

// Middlewares returns the middlewares of an Ingress. Those of Traefik's annotation are unresolved.
func Middlewares(ing *networkingv1.Ingress, host string) []ingress.Middleware {
	s, _ := settingsOf(ing)
	return s.middlewares(ing, host)
}
