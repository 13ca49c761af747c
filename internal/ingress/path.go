package ingress

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Anchored is the prefix of an Ingress's path expressions. As in ingress-nginx, they match from the start and ignore
// case.
const Anchored = "(?i)^"

// Decode converts a path from a manifest to the Value of a Path. A path with an invalid escape is taken literally.
func Decode(path string) string {
	if decoded, err := url.PathUnescape(path); err == nil {
		return decoded
	}
	return path
}

// regexParts matches a run of URL escapes, and also the parts of a regular expression that must not be decoded: quoted
// text, backslash escapes, and character classes.
var regexParts = regexp.MustCompile(`(?s)(\\?%[[:xdigit:]]{2})+|\\Q.*?(\\E|$)|\\.|\[\^?\]?(\[:\w+:\]|\\.|[^\]])*\]`)

// DecodeRegex is like Decode for a regular expression: each escape matches the character that it stands for.
func DecodeRegex(expression string) string {
	decoded := regexParts.ReplaceAllStringFunc(expression, func(part string) string {
		escapes := strings.ReplaceAll(part, `\`, "")
		if plain := Decode(escapes); strings.HasPrefix(escapes, "%") && plain != escapes && utf8.ValidString(plain) {
			return regexp.QuoteMeta(plain)
		}
		return part
	})
	if decoded != expression {
		if _, err := regexp.Compile(decoded); err != nil { // validation saw only the original
			return expression
		}
	}
	return decoded
}

// Compare orders rules by Kubernetes' precedence: exact paths first, then longer paths, then rules with more
// conditions.
func Compare(a, b *Rule) int { return slices.Compare(precedence(b), precedence(a)) }

// anyService is the path prefix of a GRPCRoute match that names a method but no service.
const anyService = "^(?:/[^/]+/"

// precedence returns a rule's sort key. Keys are compared element by element, and the greater one is tried first.
func precedence(r *Rule) []int {
	m := &r.Match
	path, grpcMethod := strings.TrimPrefix(m.Path.Value, Anchored), ""
	if method, ok := strings.CutPrefix(path, anyService); ok && r.Origin.Kind == "GRPCRoute" {
		path, grpcMethod = "/", method // a service takes precedence over a method
	}
	boolToInt := func(condition bool) int {
		if condition {
			return 1
		}
		return 0
	}
	return []int{
		boolToInt(m.Path.Type == Exact),
		len(path),
		len(grpcMethod),
		boolToInt(m.Method != ""),
		len(m.Headers),
		len(m.Query),
	}
}

// Precedes reports whether a is tried before b on a host. Rules with a Priority are compared as in Traefik.
func Precedes(a, b *Rule, host string) bool {
	if a.Priority == 0 && b.Priority == 0 {
		return Compare(a, b) < 0
	}
	return a.priorityOn(host) > b.priorityOn(host)
}

// priorityOn returns the rule's Priority or, if it has none, the one that Traefik would give to its host and path.
func (r *Rule) priorityOn(host string) int64 {
	if r.Priority != 0 {
		return r.Priority
	}
	length := len("PathPrefix(``)") + len(r.Match.Path.Value)
	if host != AnyHost {
		length += len("Host(``) && ") + len(host)
	}
	return int64(length)
}

// Sort orders the rules of a host by precedence. Rules that tie keep their order.
func Sort(rules []Rule, host string) {
	type ranked struct {
		Rule
		priority int64
	}
	slices.SortStableFunc(rules, func(a, b Rule) int {
		if a.Priority != 0 || b.Priority != 0 {
			return cmp.Compare(b.Priority, a.Priority)
		}
		return Compare(&a, &b)
	})
	if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Priority != 0 }) {
		return
	}
	all := make([]ranked, len(rules))
	floor := int64(0) // the rules without a Priority keep their order, so none ranks below a later one
	for i, r := range slices.Backward(rules) {
		all[i] = ranked{r, r.priorityOn(host)}
		if r.Priority == 0 {
			floor = max(floor, all[i].priority)
			all[i].priority = floor
		}
	}
	slices.SortStableFunc(all, func(a, b ranked) int { return cmp.Compare(b.priority, a.priority) })
	for i := range all {
		rules[i] = all[i].Rule
	}
}
