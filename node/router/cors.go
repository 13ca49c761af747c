package router

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/ingress"
)

// every is the wildcard, both in the lists of ingress.CORS and in CORS headers.
const every = "*"

// isPreflight reports whether a request is a CORS preflight request.
func isPreflight(in *http.Request) bool {
	return in.Method == http.MethodOptions && in.Header.Get("Origin") != "" &&
		in.Header.Get("Access-Control-Request-Method") != ""
}

// preflight answers a preflight request. An origin that is not allowed gets no CORS headers.
func (x *exchange) preflight(c *ingress.CORS) {
	h := x.Header()
	if allowOrigin(h, x.in.Header.Get("Origin"), c) {
		allow := func(header string, allowed []string, asked string) {
			value := strings.Join(allowed, ", ")
			if value == every && c.Credentials { // with credentials, browsers take * literally
				value = x.in.Header.Get(asked)
			}
			if value != "" {
				h.Set(header, value)
			}
		}
		allow("Access-Control-Allow-Methods", c.Methods, "Access-Control-Request-Method")
		allow("Access-Control-Allow-Headers", c.Headers, "Access-Control-Request-Headers")
		h.Set("Access-Control-Max-Age", strconv.Itoa(int(c.MaxAge)))
	}
	x.WriteHeader(http.StatusNoContent)
}

// allowOrigin adds the headers that let scripts of an origin read an answer. It returns false if the origin is not
// allowed.
func allowOrigin(h http.Header, origin string, c *ingress.CORS) bool {
	h.Add("Vary", "Origin")
	if origin == "" || !slices.ContainsFunc(c.Origins, func(o string) bool { return isOrigin(o, origin) }) {
		return false
	}
	exposed := strings.Join(c.Expose, ", ")
	if c.Credentials {
		h.Set("Access-Control-Allow-Credentials", "true")
		if exposed == every { // see preflight
			exposed = strings.Join(slices.Sorted(maps.Keys(h)), ", ")
		}
	}
	h.Set("Access-Control-Allow-Origin", origin)
	if exposed != "" {
		h.Set("Access-Control-Expose-Headers", exposed)
	}
	return true
}

// isOrigin reports whether origin matches allowed, in which an asterisk stands for any part of a host name.
func isOrigin(allowed, origin string) bool {
	before, after, wildcard := strings.Cut(allowed, every)
	if !wildcard || allowed == every {
		return wildcard || strings.EqualFold(allowed, origin)
	}
	rest, begins := strings.CutPrefix(origin, before)
	part, ends := strings.CutSuffix(rest, after)
	return begins && ends && part != "" && !strings.Contains(part, ":")
}
