package rules

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// nginxPrefix is the prefix of ingress-nginx annotations.
const nginxPrefix = "nginx.ingress.kubernetes.io/"

// Problem describes a part of an Ingress that is invalid or that routers do not support.
type Problem struct {
	Field   string // the field's path in the Ingress
	Message string
}

// settings holds the parsed annotations of an Ingress. They have the same meaning as in ingress-nginx.
type settings struct {
	limits   ingress.Limits
	timeouts ingress.Timeouts
	protocol string

	enableCORS bool
	cors       ingress.CORS
	rate       ingress.Rate // raw annotation values; see rateLimits
	buffering  string

	sslRedirect   *bool // nil if the annotation is not set
	forceRedirect bool
	useRegex      bool
	rewriteTarget string
	appRoot       string

	authType       string
	authSecret     string
	authRealm      string
	authSecretType string

	auth    authSettings
	traefik traefikSettings
}

// annotationReader parses the value of an annotation into s. It returns a message if the value is invalid, and ""
// otherwise.
type annotationReader func(s *settings, value string) (problem string)

// annotationReaders maps each supported annotation, without nginxPrefix, to its reader.
var annotationReaders = map[string]annotationReader{
	"ssl-redirect": func(s *settings, value string) string {
		s.sslRedirect = new(false)
		return readBool(s.sslRedirect, value)
	},
	"force-ssl-redirect": func(s *settings, value string) string { return readBool(&s.forceRedirect, value) },
	"use-regex":          func(s *settings, value string) string { return readBool(&s.useRegex, value) },
	"app-root":           readAppRoot,
	"rewrite-target":     readTarget,
	"backend-protocol":   readProtocol,

	"proxy-body-size":       func(s *settings, value string) string { return readSize(&s.limits.Body, value) },
	"proxy-connect-timeout": func(s *settings, value string) string { return readSeconds(&s.timeouts.Connect, value) },
	"proxy-read-timeout":    func(s *settings, value string) string { return readSeconds(&s.timeouts.Read, value) },
	"proxy-send-timeout":    func(s *settings, value string) string { return readSeconds(&s.timeouts.Send, value) },

	"whitelist-source-range": readSources,
	"allowlist-source-range": readSources,

	"auth-type":        oneOf(func(s *settings) *string { return &s.authType }, "basic"),
	"auth-secret":      func(s *settings, value string) string { s.authSecret = value; return "" },
	"auth-realm":       func(s *settings, value string) string { s.authRealm = value; return "" },
	"auth-secret-type": oneOf(func(s *settings) *string { return &s.authSecretType }, "auth-file", "auth-map"),

	"satisfy":            oneOf(nil, "all"),
	"enable-global-auth": oneOf(nil, "false"),

	"enable-cors":            func(s *settings, value string) string { return readBool(&s.enableCORS, value) },
	"cors-allow-credentials": func(s *settings, value string) string { return readBool(&s.cors.Credentials, value) },
	"cors-allow-origin":      readOrigins,
	"cors-allow-methods":     readMethods,
	"cors-allow-headers":     readAllowedHeaders,
	"cors-expose-headers":    readExposedHeaders,
	"cors-max-age":           readMaxAge,

	"limit-connections":      rateLimitReader(func(r *ingress.Rate) *int64 { return &r.Connections }),
	"limit-rps":              rateLimitReader(func(r *ingress.Rate) *int64 { return &r.PerSecond }),
	"limit-rpm":              rateLimitReader(func(r *ingress.Rate) *int64 { return &r.PerMinute }),
	"limit-burst-multiplier": rateLimitReader(func(r *ingress.Rate) *int64 { return &r.Burst }),
	"limit-rate":             rateLimitReader(func(r *ingress.Rate) *int64 { return &r.BytesPerSecond }),
	"limit-rate-after":       rateLimitReader(func(r *ingress.Rate) *int64 { return &r.BytesAfter }),
	"limit-whitelist":        readExempt,
	"limit-allowlist":        readExempt,

	// Routers never buffer, and forward over HTTP/1.1. ingress-nginx needs proxy-buffering for limit-rate.
	"proxy-buffering":         oneOf(func(s *settings) *string { return &s.buffering }, "off", "on"),
	"proxy-request-buffering": oneOf(nil, "off"),
	"proxy-http-version":      oneOf(nil, "1.1"),
}

// otherControllerPrefixes lists the prefixes of other ingress controllers' routing annotations.
var otherControllerPrefixes = []string{
	"alb.ingress.kubernetes.io/",
	"appgw.ingress.kubernetes.io/",
	"haproxy-ingress.github.io/",
	"haproxy.org/",
	"haproxy.router.openshift.io/",
	"ingress.cilium.io/",
	"ingress.gcp.kubernetes.io/",
	"k8s.apisix.apache.org/",
	"konghq.com/",
	"kubernetes.io/ingress.allow-http",
	"kubernetes.io/ingress.global-static-ip-name",
	"kubernetes.io/ingress.regional-static-ip-name",
	"networking.gke.io/",
	"nginx.com/",
	"nginx.org/",
	"projectcontour.io/",
	"traefik.",
}

func isForOtherController(annotation string) bool {
	return slices.ContainsFunc(otherControllerPrefixes, func(prefix string) bool {
		return strings.HasPrefix(annotation, prefix)
	})
}

// unsupported is the message for an annotation that routers do not support.
const unsupported = "is not supported: remove it"

// settingsOf parses the annotations of an Ingress. It returns a Problem for each invalid or unsupported annotation.
func settingsOf(ing *networkingv1.Ingress) (*settings, []Problem) {
	s := &settings{cors: defaultCORS()}
	var problems []Problem
	add := func(key, message string) {
		problems = append(problems, Problem{Field: annotationField(key), Message: message})
	}
	for _, key := range slices.Sorted(maps.Keys(ing.Annotations)) {
		name, nginx := strings.CutPrefix(key, nginxPrefix)
		read := readerOf(name)
		if name, traefik := strings.CutPrefix(key, traefikPrefix); traefik {
			read = traefikReaders[name]
		} else if !nginx {
			read = nil
		}
		switch _, hasURL := ing.Annotations[object.AuthURLAnnotation]; {
		case nginx && authReaders[name] != nil && !hasURL:
			add(key, "does not protect the site without "+object.AuthURLAnnotation+": set that, too")
		case read != nil:
			if problem := read(s, strings.TrimSpace(ing.Annotations[key])); problem != "" {
				add(key, problem)
			}
		case strings.HasPrefix(key, legacyPrefix):
			if problem := legacyProblem(ing, strings.TrimPrefix(key, legacyPrefix)); problem != "" {
				add(key, problem)
			}
		case nginx || isForOtherController(key):
			add(key, unsupported)
		}
	}
	if _, limited := ing.Annotations[nginxPrefix+"limit-rate"]; s.buffering == "on" && !limited {
		add(nginxPrefix+"proxy-buffering", "routers do not buffer responses: remove the annotation")
	}
	if problem := s.authProblem(ing); problem != "" {
		add(object.AuthURLAnnotation, problem)
	}
	s.authSecret = strings.TrimPrefix(s.authSecret, ing.Namespace+"/")
	lacksTLS := func(host string) bool { return tlsOf(host, ing) == nil }
	switch {
	case strings.Contains(s.authSecret, "/"):
		add(nginxPrefix+"auth-secret", "must be a Secret in the namespace of the Ingress")
	case s.forceRedirect && slices.ContainsFunc(Hosts(ing), lacksTLS):
		add(nginxPrefix+"force-ssl-redirect", "redirects to HTTPS, but a host has no TLS: add the host to spec.tls")
	case s.authType != "" && s.authSecret == "":
		add(nginxPrefix+"auth-type", "requires an htpasswd Secret: set "+nginxPrefix+"auth-secret")
	case s.authType == "" && s.authSecret != "":
		add(nginxPrefix+"auth-secret", "has no effect without "+nginxPrefix+"auth-type: basic")
	}
	return s, problems
}

func annotationField(key string) string { return "metadata.annotations[" + key + "]" }

// pathField returns the field path of one of a rule's paths. Both indexes start at 0.
func pathField(rule, path int) string {
	return fmt.Sprintf("spec.rules[%d].http.paths[%d]", rule, path)
}

// BasicAuthSecret returns the name of an Ingress's basic-auth Secret and the path of the annotation that holds the
// name. The name is "" if the Ingress needs no authentication.
func BasicAuthSecret(ing *networkingv1.Ingress) (secret, field string) {
	secret = strings.TrimPrefix(strings.TrimSpace(ing.Annotations[nginxPrefix+"auth-secret"]), ing.Namespace+"/")
	if strings.Contains(secret, "/") {
		secret = "" // the Secret is in another namespace; Problems reports that
	}
	return secret, annotationField(nginxPrefix + "auth-secret")
}

// Problems returns the parts of an Ingress that are invalid or that routers do not support.
func Problems(ing *networkingv1.Ingress) []Problem {
	s, problems := settingsOf(ing)
	for i := range ing.Spec.Rules {
		if ing.Spec.Rules[i].HTTP == nil {
			continue
		}
		for j, path := range ing.Spec.Rules[i].HTTP.Paths {
			if !s.isRegex(path.Path) {
				continue
			}
			if _, err := regexp.Compile(path.Path); err != nil {
				message := "must be a valid regular expression, because of use-regex or rewrite-target: " + err.Error()
				problems = append(problems, Problem{Field: pathField(i, j) + ".path", Message: message})
			}
		}
	}
	return problems
}

// rule returns a Rule with the settings that all rules of an Ingress share.
func (s *settings) rule(ing *networkingv1.Ingress) ingress.Rule {
	rule := ingress.Rule{
		Origin:   ingress.RouteRef{Kind: "Ingress", Namespace: ing.Namespace, Name: ing.Name},
		Limits:   s.limits,
		Timeouts: s.timeouts,
		Priority: s.traefik.priority,
	}
	if s.traefik.isPlainOnly() {
		rule.Match.Condition = &ingress.Condition{Type: ingress.Not, Of: []ingress.Condition{{Type: ingress.UsesTLS}}}
	}
	rule.Limits.Rate = s.rateLimits()
	if s.enableCORS {
		rule.Filters.NginxCORS = &s.cors
	}
	if s.authType != "" {
		rule.Filters.Request.Remove = []string{"Authorization"} // a backend would treat it as its own credentials
		rule.Limits.BasicAuth = &ingress.BasicAuth{
			Realm: s.authRealm,
			Users: ingress.Secret{Namespace: ing.Namespace, Name: s.authSecret},
			Map:   s.authSecretType == "auth-map",
		}
	}
	return rule
}

// redirectsToHTTPS reports whether HTTP requests are redirected to HTTPS. The redirect is on by default only if the
// Ingress has the class nginx or an ingress-nginx annotation.
func (s *settings) redirectsToHTTPS(ing *networkingv1.Ingress) bool {
	if s.sslRedirect != nil || s.forceRedirect {
		return s.forceRedirect || *s.sslRedirect
	}
	class, _ := traffic.IngressClass(ing)
	return class == "nginx" || slices.ContainsFunc(slices.Collect(maps.Keys(ing.Annotations)), func(key string) bool {
		return strings.HasPrefix(key, nginxPrefix)
	})
}

// toAppRoot returns the rule that redirects "/" to the application's root path.
func (s *settings) toAppRoot(base ingress.Rule) ingress.Rule {
	return ingress.Rule{
		Origin: base.Origin,
		Match:  ingress.Match{Path: ingress.Path{Type: ingress.Exact, Value: "/"}},
		Filters: ingress.Filters{Redirect: &ingress.Redirect{
			Status: http.StatusFound,
			Path:   &ingress.PathChange{Type: ingress.ReplaceAll, Value: s.appRoot},
		}},
	}
}

// isRegex reports whether a path is a regular expression: either use-regex is set, or rewrite-target changes the path.
func (s *settings) isRegex(path string) bool {
	return s.useRegex || s.rewriteTarget != "" && s.rewriteTarget != path
}

func pathRegexp(path string, kind networkingv1.PathType) string {
	if kind == networkingv1.PathTypeExact {
		return ingress.Anchored + path + "$"
	}
	return ingress.Anchored + path
}
