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

	sslRedirect   *bool // nil if not set
	forceRedirect bool
	useRegex      bool
	rewriteTarget string
	appRoot       string

	authType   string
	authSecret string
	authRealm  string
	authMap    bool
}

// reader parses the value of an annotation into s. It returns a message if the value is invalid, and "" otherwise.
type reader func(s *settings, value string) (wrong string)

// annotationReaders maps each supported annotation, without nginxPrefix, to its reader.
var annotationReaders = map[string]reader{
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

	// Routers never buffer, and forward over HTTP/1.1.
	"proxy-buffering":         oneOf(nil, "off"),
	"proxy-request-buffering": oneOf(nil, "off"),
	"proxy-http-version":      oneOf(nil, "1.1"),
}

// foreign lists the prefixes of other ingress controllers' routing annotations.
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

// settingsOf parses the annotations of an Ingress. It returns a Problem for each invalid or unsupported one.
func settingsOf(ing *networkingv1.Ingress) (*settings, []Problem) {
	s := &settings{}
	var problems []Problem
	add := func(key, message string) {
		problems = append(problems, Problem{Field: annotationField(key), Message: message})
	}
	for _, key := range slices.Sorted(maps.Keys(ing.Annotations)) {
		name, nginx := strings.CutPrefix(key, nginxPrefix)
		read := annotationReaders[name]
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

// UsersOf returns the name of an Ingress's basic-auth Secret and the field that names it. The name is "" if the Ingress
// needs no authentication.
func UsersOf(ing *networkingv1.Ingress) (secret, field string) {
	secret = strings.TrimPrefix(strings.TrimSpace(ing.Annotations[nginxPrefix+"auth-secret"]), ing.Namespace+"/")
	if strings.Contains(secret, "/") {
		secret = "" // it is in another namespace, which Problems reports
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
		rule.Filters.Request.Remove = []string{"Authorization"} // a backend would mistake it for its own login
		rule.Limits.BasicAuth = &ingress.BasicAuth{
			Realm: s.authRealm,
			Users: ingress.Secret{Namespace: ing.Namespace, Name: s.authSecret},
			Map:   s.authMap,
		}
	}
	return rule
}

// redirectsToHTTPS reports whether HTTP requests are redirected to HTTPS. That is the default only for an Ingress
// written for ingress-nginx.
func (s *settings) redirectsToHTTPS(ing *networkingv1.Ingress) bool {
	if s.sslRedirect != nil || s.forceRedirect {
		return s.forceRedirect || *s.sslRedirect
	}
	class, _ := object.IngressClass(ing)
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

// anchored is the prefix of path expressions. As in ingress-nginx, they match from the start and ignore case.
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

// oneOf returns a reader that accepts only the given values. field is nil if the value need not be stored.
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

// readAppRoot parses app-root. It ignores "/", which would redirect to itself.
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

// readSize parses a size in nginx's notation.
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

// maxSeconds is a year. A longer timeout is probably a typo, and could overflow a time.Duration.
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
