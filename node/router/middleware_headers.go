package router

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// setRequestHeader replaces a header for the later middlewares and the backend. Without values, it removes the header.
// The change is kept apart from the client's headers, because a client can have those dropped by naming them in
// Connection.
func (x *exchange) setRequestHeader(name string, values ...string) {
	if x.requestEdits == nil {
		x.requestEdits = http.Header{}
	}
	x.requestEdits[http.CanonicalHeaderKey(name)] = values
}

// requestHeader returns the first value of a header, as the middlewares so far have left it.
func (x *exchange) requestHeader(name string) string {
	if _, edited := x.requestEdits[http.CanonicalHeaderKey(name)]; edited {
		return x.requestEdits.Get(name)
	}
	return x.in.Header.Get(name)
}

// applyRequestEdits makes the changes of setRequestHeader. It also removes the other spellings of those headers.
func (x *exchange) applyRequestEdits(h http.Header) {
	for edited := range x.requestEdits {
		maps.DeleteFunc(h, func(name string, _ []string) bool {
			return len(name) == len(edited) && strings.EqualFold(hyphenate(name), hyphenate(edited))
		})
	}
	for name, values := range x.requestEdits {
		if len(values) > 0 {
			h[name] = slices.Clone(values)
		}
	}
}

// hyphenate returns a header's name as backends may understand it. Many treat _ and . like a hyphen.
var hyphenate = strings.NewReplacer("_", "-", ".", "-").Replace

// editHeaders runs a middleware for headers. It returns false if it has responded to a preflight request.
func (x *exchange) editHeaders(edit *ingress.HeaderEdit) bool {
	if edit.CORS != nil && isPreflight(x.in) {
		x.servePreflight(edit.CORS)
		return false
	}
	for _, header := range edit.Request {
		if x.setRequestHeader(header.Name); header.Value != "" {
			x.setRequestHeader(header.Name, header.Value)
		}
	}
	x.responseEdits = append(x.responseEdits, func(h http.Header, _ int) {
		for _, header := range edit.Response {
			if h.Del(header.Name); header.Value != "" {
				h.Set(header.Name, header.Value)
			}
		}
		if edit.HSTS != "" && x.scheme() == "https" {
			h.Set("Strict-Transport-Security", edit.HSTS)
		}
		if edit.CORS != nil {
			allowOrigin(h, x.in.Header.Get("Origin"), edit.CORS)
		}
	})
	return true
}
