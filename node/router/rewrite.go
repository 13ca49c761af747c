package router

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// pathPart is a part of a new raw path.
type pathPart struct {
	text       string
	fromClient bool
}

// rewritePath returns the raw path that results from applying c to the request's path. Parts of the original path are
// kept exactly as the client sent them. ok is false if a backend might interpret those parts as escaping the directory
// that c places them in.
func (x *exchange) rewritePath(c *ingress.PathChange) (raw string, ok bool) {
	if c == nil {
		return x.rawPath, true
	}
	value := escape(c.Value, needsEscaping)
	switch c.Type {
	case ingress.ReplacePrefix:
		return joinPathParts(x.replacePrefix(value))
	case ingress.ReplaceGroups:
		return joinPathParts(x.replaceGroups(c.Value))
	}
	return joinPathParts([]pathPart{{text: value}})
}

func (x *exchange) replacePrefix(replacement string) []pathPart {
	prefix := strings.TrimSuffix(x.route.Match.Path.Value, "/")
	if x.path == prefix || x.rawPath == "/" {
		return []pathPart{{text: replacement}}
	}
	rest := x.rawPath[rawOffsets(x.rawPath)[len(prefix)+1]:]
	return []pathPart{{text: strings.TrimSuffix(replacement, "/") + "/"}, {text: rest, fromClient: true}}
}

// groupReference matches ${1}, ${2} … in the value of a PathChange.
var groupReference = regexp.MustCompile(`\$\{(\d)\}`)

func (x *exchange) replaceGroups(target string) (parts []pathPart) {
	groups := x.route.path.FindStringSubmatchIndex(x.path)
	offsets := rawOffsets(x.rawPath)
	copied, last := 0, -1 // last is the part that holds the end of the path
	for _, ref := range groupReference.FindAllStringSubmatchIndex(target, -1) {
		parts = append(parts, pathPart{text: escape(target[copied:ref[0]], needsEscaping)})
		copied = ref[1]
		n, _ := strconv.Atoi(target[ref[2]:ref[3]])
		if 2*n >= len(groups) || groups[2*n] < 0 {
			continue
		}
		from, to := groups[2*n], groups[2*n+1]
		if to == len(x.path) {
			last = len(parts)
		}
		parts = append(parts, pathPart{text: x.rawPath[offsets[from]:offsets[to]], fromClient: true})
	}
	if last >= 0 {
		parts[last].text += x.rawPath[offsets[len(x.path)]:] // trailing text that cleaning removed, as in /queues/%2F
	}
	return append(parts, pathPart{text: escape(target[copied:], needsEscaping)})
}

// joinPathParts concatenates the parts. ok is false if a part from the client could use ".." to escape the parts before
// it.
func joinPathParts(parts []pathPart) (raw string, ok bool) {
	var starts []int
	for _, p := range parts {
		if raw == "" && p.text != "" && p.text[0] != '/' {
			raw = "/"
		}
		if p.fromClient && p.text != "" {
			starts = append(starts, len(raw))
		}
		raw += p.text
	}
	if raw == "" {
		return "/", true
	}
	return raw, !slices.ContainsFunc(starts, func(start int) bool { return escapesPrefix(raw[:start], raw[start:]) })
}

// escapesPrefix reports whether, in any interpretation, ".." segments in rest remove a part of prefix, or
// go above the root.
func escapesPrefix(prefix, rest string) bool {
	const marker = "/#" // stands for prefix; no raw path contains it
	if trimmed := strings.TrimRight(prefix, "."); strings.HasSuffix(trimmed, "/") {
		rest = prefix[len(trimmed)-1:] + rest // rest begins a segment, or completes a ".."
	}
	if !strings.Contains(ingress.Decode(rest), "..") {
		return false
	}
	all, ok := rawInterpretations(marker + rest)
	return !ok || slices.ContainsFunc(all, func(p string) bool { return !strings.HasPrefix(p, marker) })
}
