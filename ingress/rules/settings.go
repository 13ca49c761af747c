package rules

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/object"
)

// nginxPrefix begins the annotations of ingress-nginx.
const nginxPrefix = "nginx.ingress.kubernetes.io/"

// Problem is something in an Ingress that routers cannot carry out.
type Problem struct {
	Field   string // its path in the Ingress
	Message string
}

// settings are what the annotations of an Ingress ask for. They mean what they mean to ingress-nginx.
type settings struct {
	limits   ingress.Limits
	timeouts ingress.Timeouts
	protocol string

	sslRedirect   *bool // nil: not said
	forceRedirect bool
	useRegex      bool
	rewriteTarget string
	appRoot       string

	authType   string
	authSecret string
	authRealm  string
	authMap    bool
}

// reader reads the value of an annotation. It returns what is wrong with the value, "" if nothing is.
type reader func(s *settings, value string) (wrong string)

// carriedOut has the annotations that are carried out, without nginxPrefix.
var carriedOut = map[string]reader{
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
	"auth-secret-type": readSecretType,

	// Routers pass on what they get at once, over HTTP/1.1.
	"proxy-buffering":         oneOf(nil, "off"),
	"proxy-request-buffering": oneOf(nil, "off"),
	"proxy-http-version":      oneOf(nil, "1.1"),
}

// foreign begin the annotations by which other controllers are told how to route.
var foreign = []string{
	"alb.ingress.kubernetes.io/",
	"appgw.ingress.kubernetes.io/",
	"haproxy-ingress.github.io/",
	"haproxy.org/",
	"haproxy.router.openshift.io/",
	"ingress.cilium.io/",
	"ingress.gcp.kubernetes.io/",
	"ingress.kubernetes.io/",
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

// settingsOf reads the annotations of an Ingress. It returns a Problem for each that routers cannot carry out.
func settingsOf(ing *networkingv1.Ingress) (*settings, []Problem) {
	s := &settings{}
	var problems []Problem
	add := func(key, message string) {
		problems = append(problems, Problem{Field: annotationField(key), Message: message})
	}
	for _, key := range slices.Sorted(maps.Keys(ing.Annotations)) {
		name, nginx := strings.CutPrefix(key, nginxPrefix)
		read := carriedOut[name]
		switch {
		case nginx && read != nil:
			if wrong := read(s, strings.TrimSpace(ing.Annotations[key])); wrong != "" {
				add(key, wrong)
			}
		case nginx || slices.ContainsFunc(foreign, func(prefix string) bool { return strings.HasPrefix(key, prefix) }):
			add(key, "is not carried out by this version of Mainstay: remove it")
		}
	}
	s.authSecret = strings.TrimPrefix(s.authSecret, ing.Namespace+"/")
	switch {
	case strings.Contains(s.authSecret, "/"):
		add(nginxPrefix+"auth-secret", "must be a Secret in the namespace of the Ingress")
	case s.forceRedirect && !hasTLSEverywhere(ing):
		add(nginxPrefix+"force-ssl-redirect", "leads to https, which a host of this Ingress lacks: add it to spec.tls")
	case s.authType != "" && s.authSecret == "":
		add(nginxPrefix+"auth-type", "needs a Secret with the users: name it in "+nginxPrefix+"auth-secret")
	case s.authType == "" && s.authSecret != "":
		add(nginxPrefix+"auth-secret", "has no effect without "+nginxPrefix+"auth-type: basic")
	}
	return s, problems
}

// hasTLSEverywhere reports whether an Ingress serves all its hosts with TLS.
func hasTLSEverywhere(ing *networkingv1.Ingress) bool {
	return !slices.ContainsFunc(Hosts(ing), func(host string) bool {
		tls, _ := tlsOf(ing, host)
		return tls == nil
	})
}

func annotationField(key string) string { return "metadata.annotations[" + key + "]" }

// pathField returns the field of a path of a rule, both counted from 0.
func pathField(rule, path int) string {
	return fmt.Sprintf("spec.rules[%d].http.paths[%d]", rule, path)
}

// UsersOf returns the Secret in which an Ingress keeps the users that may pass, and the field that names it. It is ""
// if everybody may.
func UsersOf(ing *networkingv1.Ingress) (secret, field string) {
	secret = strings.TrimPrefix(strings.TrimSpace(ing.Annotations[nginxPrefix+"auth-secret"]), ing.Namespace+"/")
	if strings.Contains(secret, "/") {
		secret = "" // of another namespace, which Problems reports
	}
	return secret, annotationField(nginxPrefix + "auth-secret")
}

// Problems returns what routers cannot carry out of an Ingress.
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
				message := fmt.Sprintf("is a regular expression, by the annotations, and not a valid one: %v", err)
				problems = append(problems, Problem{Field: pathField(i, j) + ".path", Message: message})
			}
		}
	}
	return problems
}

// rule returns what all rules of an Ingress have in common.
func (s *settings) rule(ing *networkingv1.Ingress) ingress.Rule {
	rule := ingress.Rule{
		Origin:   ingress.Origin{Kind: "Ingress", Namespace: ing.Namespace, Name: ing.Name},
		Limits:   s.limits,
		Timeouts: s.timeouts,
	}
	if s.authType != "" {
		rule.Filters.Request.Remove = []string{"Authorization"} // a backend would take it for a login of its own
		rule.Limits.BasicAuth = &ingress.BasicAuth{
			Realm: s.authRealm,
			Users: ingress.Secret{Namespace: ing.Namespace, Name: s.authSecret},
			Map:   s.authMap,
		}
	}
	return rule
}

// redirectsToHTTPS reports whether clients that come by HTTP are sent to HTTPS. An Ingress that was written for
// ingress-nginx does that by default, and others do not.
func (s *settings) redirectsToHTTPS(ing *networkingv1.Ingress) bool {
	if s.sslRedirect != nil || s.forceRedirect {
		return s.forceRedirect || *s.sslRedirect
	}
	class, _ := object.IngressClass(ing)
	return class == "nginx" || slices.ContainsFunc(slices.Collect(maps.Keys(ing.Annotations)), func(key string) bool {
		return strings.HasPrefix(key, nginxPrefix)
	})
}

// toAppRoot returns the rule that leads from the root of a host to that of its application.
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

// isRegex reports whether a path is a regular expression. It is one if the annotations say so, or change the path.
func (s *settings) isRegex(path string) bool {
	return s.useRegex || s.rewriteTarget != "" && s.rewriteTarget != path
}

// anchored begins the regular expressions of paths. As in ingress-nginx, they match at the beginning and in any case.
const anchored = "(?i)^"

func expression(path string, kind networkingv1.PathType) string {
	if kind == networkingv1.PathTypeExact {
		return anchored + path + "$"
	}
	return anchored + path
}

func readBool(to *bool, value string) string {
	parsed, err := strconv.ParseBool(value)
	if err != nil {
		return `must be "true" or "false"`
	}
	*to = parsed
	return ""
}

// oneOf returns a reader for a choice of values. field is nil if the value is what routers do anyway.
func oneOf(field func(*settings) *string, values ...string) reader {
	return func(s *settings, value string) string {
		if !slices.Contains(values, value) {
			return "this value is not carried out by this version of Mainstay: want " + strings.Join(values, " or ")
		}
		if field != nil {
			*field(s) = value
		}
		return ""
	}
}

func readSecretType(s *settings, value string) string {
	s.authMap = value == "auth-map"
	return oneOf(nil, "auth-file", "auth-map")(s, value)
}

// readAppRoot leaves out "/", which would lead to itself.
func readAppRoot(s *settings, value string) string {
	if !strings.HasPrefix(value, "/") || strings.ContainsAny(value, "?#$ ") {
		return "must be a path, such as /app"
	}
	s.appRoot = strings.TrimSuffix(value, "/")
	if s.appRoot != "" {
		s.appRoot = value
	}
	return ""
}

var target = regexp.MustCompile(`^(/|\$\d)([^$?#\s]|\$\d)*$`)

func readTarget(s *settings, value string) string {
	if !target.MatchString(value) {
		return "must be a path, in which $1, $2 … stand for groups of the Ingress' paths, such as /$2"
	}
	s.rewriteTarget = value
	return ""
}

func readProtocol(s *settings, value string) string {
	s.protocol = map[string]string{
		"HTTP":  ingress.HTTP,
		"HTTPS": ingress.HTTPS,
		"GRPC":  ingress.H2C,
		"GRPCS": ingress.HTTPS,
	}[strings.ToUpper(value)]
	if s.protocol == "" {
		return "this protocol is not carried out by this version of Mainstay: want HTTP, HTTPS, GRPC or GRPCS"
	}
	return ""
}

var size = regexp.MustCompile(`^(\d+)([kmg]?)$`)

// readSize reads a number of bytes as nginx writes it.
func readSize(to *int64, value string) string {
	const wrong = "must be a number of bytes, such as 512k, 8m or 1g; 0 means no limit"
	parts := size.FindStringSubmatch(strings.ToLower(value))
	if parts == nil {
		return wrong
	}
	shift := map[string]int{"k": 10, "m": 20, "g": 30}[parts[2]]
	n, err := strconv.ParseInt(parts[1], 10, 64)
	if err != nil || n > math.MaxInt64>>shift {
		return wrong
	}
	*to = n << shift
	return ""
}

// maxSeconds is a year. Anything longer is taken for a typing error, and the number must fit into nanoseconds.
const maxSeconds = 365 * 24 * 60 * 60

func readSeconds(to *time.Duration, value string) string {
	n, err := strconv.Atoi(strings.TrimSuffix(value, "s"))
	if err != nil || n < 1 || n > maxSeconds {
		return `must be a number of seconds, such as "60"`
	}
	*to = time.Duration(n) * time.Second
	return ""
}

func readSources(s *settings, value string) string {
	for text := range strings.SplitSeq(value, ",") {
		text = strings.TrimSpace(text)
		prefix, err := netip.ParsePrefix(text)
		if addr, wrong := netip.ParseAddr(text); wrong == nil {
			prefix, err = netip.PrefixFrom(addr, addr.BitLen()), nil
		}
		if err != nil {
			return "must be addresses or ranges of them with commas between, such as 10.0.0.0/8,192.0.2.7"
		}
		s.limits.Sources = append(s.limits.Sources, prefix.Masked())
	}
	slices.SortFunc(s.limits.Sources, func(a, b netip.Prefix) int {
		return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
	})
	return ""
}
