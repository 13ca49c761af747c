package router

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/ingress"
)

// changeHeaders removes, sets and adds headers as a filter specifies.
func changeHeaders(h http.Header, c *ingress.Headers) {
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

// filterAnswer changes the headers of an answer as the rule says.
func (x *exchange) filterAnswer(h http.Header) {
	if cors := x.route.Filters.CORS; cors != nil {
		allowOrigin(h, x.in.Header.Get("Origin"), cors)
	}
	changeHeaders(h, &x.route.Filters.Response)
}

// changePath returns u with its path changed as c specifies. The unchanged part keeps the client's encoding. path is
// the cleaned form of u.Path.
func (r *route) changePath(u url.URL, path string, c *ingress.PathChange) url.URL {
	if c == nil {
		return u
	}
	raw := u.RawPath
	if path != u.Path {
		raw = ""
	}
	u.RawPath = ""
	switch c.Type {
	case ingress.ReplaceAll:
		u.Path = c.Value
	case ingress.ReplaceGroups:
		u.Path = path
		if groups := r.path.FindStringSubmatchIndex(path); groups != nil {
			u.Path = string(r.path.ExpandString(nil, c.Value, path, groups))
		}
	case ingress.ReplacePrefix:
		prefix := r.Match.Path.Value
		u.Path = replacePrefix(path, prefix, c.Value)
		if strings.HasPrefix(raw, prefix) {
			u.RawPath = replacePrefix(raw, prefix, c.Value)
		}
	}
	if !strings.HasPrefix(u.Path, "/") {
		u.Path = "/" + u.Path
	}
	return u
}

func replacePrefix(path, prefix, by string) string {
	rest := strings.TrimPrefix(path, prefix)
	if rest == "" {
		return cmp.Or(by, "/")
	}
	return strings.TrimSuffix(by, "/") + "/" + strings.TrimPrefix(rest, "/")
}

// redirect responds with an HTTP redirect.
func (x *exchange) redirect(to *ingress.Redirect) {
	scheme := cmp.Or(to.Scheme, x.scheme())
	port := to.Port
	if port == 0 && scheme == x.scheme() {
		port = x.port
	}
	target := x.route.changePath(*x.in.URL, x.path, to.Path)
	target.Scheme = scheme
	target.Host = cmp.Or(to.Host, x.name)
	if strings.Contains(target.Host, ":") {
		target.Host = "[" + target.Host + "]"
	}
	if usual := map[string]int32{"http": 80, "https": 443}[scheme]; port != 0 && port != usual {
		target.Host += ":" + strconv.Itoa(int(port))
	}
	x.Header().Set("Location", target.String())
	x.filterAnswer(x.Header())
	x.answer(cmp.Or(to.Status, http.StatusFound))
}

func (x *exchange) scheme() string {
	if x.in.TLS != nil {
		return "https"
	}
	return "http"
}
