package traefik

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/traefik/config"
)

// Problem is an invalid setting of a middleware.
type Problem struct {
	Field   string // such as forwardAuth.address; "" for the whole middleware
	Message string
}

// translator collects the problems of one middleware.
type translator struct {
	namespace string
	problems  []Problem
}

func (t *translator) check(field string, err error) {
	if err != nil {
		t.problems = append(t.problems, Problem{field, err.Error()})
	}
}

func (t *translator) require(field string, ok bool, message string) {
	if !ok {
		t.check(field, errors.New(message))
	}
}

// Translate returns the routers' steps for a middleware in namespace, without names. The members of a chain are
// returned unresolved. The steps must not be used if there are problems.
func Translate(m *config.Middleware, namespace string) ([]ingress.Middleware, []Problem) {
	t := &translator{namespace: namespace}
	set := 0
	for _, value := range reflect.ValueOf(*m).Fields() {
		if !value.IsNil() {
			set++
		}
	}
	t.require("", set == 1, "must have exactly one type, such as forwardAuth; a chain combines several")
	var steps []ingress.Middleware
	switch {
	case m.Chain != nil:
		for i, ref := range m.Chain.Middlewares {
			t.check(fmt.Sprintf("chain.middlewares[%d].name", i), CheckReference(ref.Name))
			steps = append(steps, Reference(ref, namespace))
		}
	case m.Headers != nil:
		steps = t.headers(m.Headers)
	default:
		if step := t.step(m); !step.IsUnresolved() { // otherwise there is nothing to do, as for retry
			steps = append(steps, step)
		}
	}
	return steps, t.problems
}

func (t *translator) step(m *config.Middleware) (step ingress.Middleware) {
	switch {
	case m.ForwardAuth != nil:
		step.ForwardAuth = t.forwardAuth(m.ForwardAuth)
	case m.BasicAuth != nil:
		step.Login = t.login(m.BasicAuth)
	case m.IPAllowList != nil:
		step.AllowList = t.allowList("ipAllowList", m.IPAllowList)
	case m.IPWhiteList != nil:
		step.AllowList = t.allowList("ipWhiteList", m.IPWhiteList)
	case m.RateLimit != nil:
		step.Quota = t.rateLimit(m.RateLimit)
	case m.InFlightReq != nil:
		t.require("inFlightReq.amount", m.InFlightReq.Amount > 0, "must be at least 1")
		source := cmp.Or(m.InFlightReq.SourceCriterion, &config.SourceCriterion{RequestHost: true})
		step.Quota = t.quota("inFlightReq", source)
		step.Quota.Concurrent = m.InFlightReq.Amount
	case m.RedirectScheme != nil:
		step.Redirect = t.redirectScheme(m.RedirectScheme)
	case m.RedirectRegex != nil:
		r := m.RedirectRegex
		t.regex("redirectRegex.regex", r.Regex)
		t.require("redirectRegex.replacement", r.Replacement != "", "must be set")
		step.Redirect = &ingress.URLRedirect{Regex: r.Regex, Replacement: r.Replacement, Permanent: r.Permanent}
	case m.Compress != nil:
		const defaultMinBytes = 1024
		step.Compress = &ingress.Compress{
			MinBytes: cmp.Or(m.Compress.MinResponseBodyBytes, defaultMinBytes),
			Include:  m.Compress.IncludedContentTypes,
			Exclude:  m.Compress.ExcludedContentTypes,
		}
	case m.Buffering != nil:
		step.MaxBody = max(0, m.Buffering.MaxRequestBodyBytes)
	default:
		step.Path = t.pathEdit(m)
	}
	return step
}

func (t *translator) regex(field, expression string) {
	t.require(field, expression != "", "must be set")
	t.check(field, checkRegex(expression))
}

func (t *translator) headerName(field, name string) {
	t.require(field, httpguts.ValidHeaderFieldName(name), "must be the name of a header")
}

func (t *translator) forwardAuth(f *config.ForwardAuth) *ingress.ForwardAuth {
	backend, err := ingress.AuthBackend(f.Address, t.namespace)
	t.check("forwardAuth.address", err)
	t.check("forwardAuth.authResponseHeadersRegex", checkRegex(f.AuthResponseHeadersRegex))
	for i, name := range f.AuthResponseHeaders {
		t.headerName(fmt.Sprintf("forwardAuth.authResponseHeaders[%d]", i), name)
	}
	auth := &ingress.ForwardAuth{
		URL:                  f.Address,
		Backend:              backend,
		Insecure:             f.TLS != nil && f.TLS.InsecureSkipVerify,
		RequestHeaders:       f.AuthRequestHeaders,
		TrustForwarded:       f.TrustForwardHeader,
		ResponseHeaders:      f.AuthResponseHeaders,
		ResponseHeadersRegex: f.AuthResponseHeadersRegex,
		Cookies:              f.AddAuthCookiesToResponse,
		SignIn:               f.AuthSigninURL,
		KeepLocation:         f.PreserveLocationHeader,
	}
	if !f.PreserveRequestMethod {
		auth.Method = http.MethodGet
	}
	return auth
}

func (t *translator) login(b *config.BasicAuth) *ingress.Login {
	t.require("basicAuth.secret", b.Secret != "", "must name a Secret with the users")
	if b.HeaderField != "" {
		t.headerName("basicAuth.headerField", b.HeaderField)
	}
	users := ingress.Secret{Namespace: t.namespace, Name: b.Secret}
	return &ingress.Login{
		BasicAuth:    ingress.BasicAuth{Realm: cmp.Or(b.Realm, "traefik"), Users: users, AnyKey: true},
		RemoveHeader: b.RemoveHeader,
		UserHeader:   b.HeaderField,
	}
}

func (t *translator) allowList(field string, l *config.IPAllowList) *ingress.AllowList {
	status := cmp.Or(l.RejectStatusCode, http.StatusForbidden)
	t.require(field+".sourceRange", len(l.SourceRange) > 0, "must list at least one address")
	t.require(field+".rejectStatusCode", status >= 200 && status < 600, "must be from 200 to 599")
	return &ingress.AllowList{
		Sources: t.prefixes(field+".sourceRange", l.SourceRange),
		Client:  t.clientHop(field+".ipStrategy", l.IPStrategy),
		Status:  status,
	}
}

func (t *translator) prefixes(field string, all []string) (prefixes []netip.Prefix) {
	for i, text := range all {
		prefix, err := ParsePrefix(text)
		t.check(fmt.Sprintf("%s[%d]", field, i), err)
		prefixes = append(prefixes, prefix)
	}
	return prefixes
}

func (t *translator) clientHop(field string, s *config.IPStrategy) ingress.ClientHop {
	if s == nil {
		return ingress.ClientHop{}
	}
	return ingress.ClientHop{Depth: max(0, s.Depth), Skip: t.prefixes(field+".excludedIPs", s.ExcludedIPs)}
}

func (t *translator) quota(field string, s *config.SourceCriterion) *ingress.Quota {
	if s == nil {
		return &ingress.Quota{}
	}
	return &ingress.Quota{
		ByHeader: s.RequestHeaderName,
		ByHost:   s.RequestHost,
		Client:   t.clientHop(field+".sourceCriterion.ipStrategy", s.IPStrategy),
	}
}

// maxPeriod limits the period of a rate limit, and the time that a burst takes to refill. More could overflow.
const maxPeriod = 365 * 24 * time.Hour

func (t *translator) rateLimit(r *config.RateLimit) *ingress.Quota {
	period := time.Second
	if r.Period != nil {
		text := r.Period.String()
		if _, err := strconv.Atoi(text); err == nil {
			text += "s"
		}
		period, _ = time.ParseDuration(text)
	}
	t.require("rateLimit.period", period > 0 && period <= maxPeriod, "must be a duration of up to a year, such as 1m")
	t.require("rateLimit.average", r.Average >= 0, "must not be negative")
	quota := t.quota("rateLimit", r.SourceCriterion)
	if r.Average <= 0 {
		return nil // no limit
	}
	quota.Interval = max(1, period/time.Duration(r.Average))
	quota.Burst = max(1, min(r.Burst, int64(maxPeriod/quota.Interval)))
	return quota
}

func (t *translator) redirectScheme(r *config.RedirectScheme) *ingress.URLRedirect {
	t.require("redirectScheme.scheme", r.Scheme == "http" || r.Scheme == "https", "must be http or https")
	redirect := &ingress.URLRedirect{Scheme: r.Scheme, Permanent: r.Permanent}
	if r.Port != nil && r.Port.String() != "" {
		port, err := strconv.ParseUint(r.Port.String(), 10, 16)
		t.require("redirectScheme.port", err == nil, "must be a port number")
		redirect.Port = int32(port)
	}
	return redirect
}

// replacedPathHeader tells a backend which path the client asked for.
const replacedPathHeader = "X-Replaced-Path"

// pathEdit returns nil for a middleware that does not change the path.
func (t *translator) pathEdit(m *config.Middleware) *ingress.PathEdit {
	literal := strings.NewReplacer("$", "$$").Replace
	switch {
	case m.AddPrefix != nil:
		t.require("addPrefix.prefix", m.AddPrefix.Prefix != "", "must be set")
		return &ingress.PathEdit{Patterns: []string{"^"}, Replacement: literal(m.AddPrefix.Prefix)}
	case m.ReplacePath != nil:
		path := literal(m.ReplacePath.Path)
		return &ingress.PathEdit{Patterns: []string{"^.*$"}, Replacement: path, Original: replacedPathHeader}
	case m.ReplacePathRegex != nil:
		r := m.ReplacePathRegex
		t.regex("replacePathRegex.regex", r.Regex)
		patterns := []string{strings.TrimSpace(r.Regex)}
		return &ingress.PathEdit{Patterns: patterns, Replacement: r.Replacement, Original: replacedPathHeader}
	case m.StripPrefix != nil:
		edit := &ingress.PathEdit{Strip: true}
		for _, prefix := range m.StripPrefix.Prefixes {
			edit.Patterns = append(edit.Patterns, "^"+regexp.QuoteMeta(prefix))
		}
		return edit
	case m.StripPrefixRegex != nil:
		for i, expression := range m.StripPrefixRegex.Regex {
			t.regex(fmt.Sprintf("stripPrefixRegex.regex[%d]", i), expression)
		}
		return &ingress.PathEdit{Patterns: m.StripPrefixRegex.Regex, Strip: true}
	}
	return nil
}
