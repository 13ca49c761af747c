package router

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// modifyHeaders removes, sets and adds headers as a filter specifies.
func modifyHeaders(h http.Header, c *ingress.Headers) {
	for _, name := range c.Remove {
		h.Del(name)
	}
	for _, header := range c.Set {
		h.Set(header.Name, header.Value)
	}
	for _, header := range c.Add {
		h.Add(header.Name, header.Value)
	}
}

// applyResponseFilters changes the headers of a response as the rule's filters specify.
func (x *exchange) applyResponseFilters(h http.Header) {
	if cors := x.route.Filters.CORS; cors != nil {
		allowOrigin(h, x.in.Header.Get("Origin"), cors)
	}
	modifyHeaders(h, &x.route.Filters.Response)
}

// redirect responds with an HTTP redirect.
func (x *exchange) redirect(to *ingress.Redirect) {
	path, ok := x.rewritePath(to.Path)
	if !ok {
		x.respond(http.StatusBadRequest)
		return
	}
	scheme := cmp.Or(to.Scheme, x.scheme())
	port := to.Port
	if port == 0 && scheme == x.scheme() {
		port = x.clientPort()
	}
	location := scheme + "://" + joinHostPort(cmp.Or(to.Host, x.hostname), port, scheme) + path
	if query := x.in.URL.RawQuery; query != "" || x.in.URL.ForceQuery {
		location += "?" + query
	}
	x.Header().Set("Location", location)
	x.applyResponseFilters(x.Header())
	x.respond(cmp.Or(to.Status, http.StatusFound))
}

// joinHostPort returns a host and a port as in a URL. It omits port 0 and the scheme's default.
func joinHostPort(host string, port int32, scheme string) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	if port != 0 && port != defaultPort(scheme) {
		host += ":" + strconv.Itoa(int(port))
	}
	return host
}
