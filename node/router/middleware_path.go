package router

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// unreservedEscape matches the escapes of the characters that need none (RFC 3986, 2.3).
var unreservedEscape = regexp.MustCompile(`(?i)%(2[de]|3[0-9]|[46][1-9a-f]|[57][0-9a]|5f|7e)`)

// normalizePath removes needless escapes, "//", "." and ".." from the raw path, as Traefik does. An authentication
// service decides by the path, so it and the backend must understand it alike. normalizePath reports whether they will.
func (x *exchange) normalizePath() bool {
	if strings.ContainsAny(x.rawPath, "%.") || strings.Contains(x.rawPath, "//") {
		x.rawPath = cleanPath(unreservedEscape.ReplaceAllStringFunc(x.rawPath, ingress.Decode))
	}
	return !mayTraverse(x.rawPath) && cleanPath(ingress.Decode(x.rawPath)) == x.path
}

// mayTraverse reports whether any backend might find the segment ".." in a raw path.
func mayTraverse(raw string) bool {
	if !strings.Contains(raw, "..") {
		return false
	}
	all, ok := rawInterpretations(raw)
	return !ok || slices.ContainsFunc(all, func(p string) bool { return strings.Contains(p+"/", "/../") })
}

// editPath changes the path as a middleware says. It returns false if the new path may escape its directory.
func (x *exchange) editPath(m *middleware) bool {
	before := x.editedPath
	after, stripped, matches := m.editPath(before)
	switch {
	case !matches:
		return true
	case m.Path.Strip:
		x.setRequestHeader("X-Forwarded-Prefix", append(x.requestEdits["X-Forwarded-Prefix"], stripped)...)
	case m.Path.Original != "":
		x.setRequestHeader(m.Path.Original, before)
	}
	x.editedPath = after
	return !mayTraverse(after)
}

// editPath returns a raw path as the middleware leaves it, and the prefix that it has stripped.
func (m *middleware) editPath(raw string) (edited, stripped string, matches bool) {
	for _, pattern := range m.patterns {
		switch at := pattern.FindStringIndex(raw); {
		case at == nil, m.Path.Strip && (at[0] > 0 || at[1] == 0):
			continue
		case m.Path.Strip:
			stripped, edited = raw[:at[1]], escape(raw[at[1]:], isDelimiter)
		default:
			edited = escape(pattern.ReplaceAllString(raw, m.Path.Replacement), needsEscaping)
		}
		return "/" + strings.TrimPrefix(edited, "/"), stripped, true
	}
	return raw, "", false
}

// editPath returns a raw path as the route's middlewares leave it. ok is false if it may escape its directory.
func (r *route) editPath(raw string) (edited string, ok bool) {
	ok = true
	for i := range r.middlewares {
		if m := &r.middlewares[i]; m.Path != nil {
			raw, _, _ = m.editPath(raw)
			ok = !mayTraverse(raw)
		}
	}
	return raw, ok
}

// splitPaths returns the paths that reach the same resource as raw, because a middleware strips a part of a segment.
// With /app stripped, /appadmin is the same as /app/admin.
func (r *route) splitPaths(raw string) (paths []string) {
	for i := range r.middlewares {
		if m := &r.middlewares[i]; m.Path != nil && m.Path.Strip {
			normal := cleanPath(unreservedEscape.ReplaceAllStringFunc(raw, ingress.Decode))
			if rest, stripped, matches := m.editPath(normal); matches {
				paths = append(paths, strings.TrimSuffix(stripped, "/")+rest)
			}
		}
	}
	return paths
}
