package traefik

import (
	"errors"
	"net/netip"
	"regexp"
	"regexp/syntax"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// matcher builds the condition for the values of a matcher.
type matcher func(args []string, v2 bool) (ingress.Condition, error)

// matchers holds the matchers by their names in lower case.
var matchers = map[string]matcher{
	"host":          anyOf(matchHost),
	"hostheader":    anyOf(matchHost),
	"hostregexp":    anyOf(matchHostRegexp),
	"path":          anyOf(pathMatcher(ingress.PathIs, "$")),
	"pathprefix":    anyOf(pathMatcher(ingress.PathBegins, "")),
	"pathregexp":    anyOf(matchPathRegexp),
	"method":        anyOf(matchMethod),
	"clientip":      anyOf(matchClient),
	"header":        matchHeader,
	"headers":       matchHeader,
	"headerregexp":  asRegex(matchHeader),
	"headersregexp": asRegex(matchHeader),
	"query":         matchQuery,
	"queryregexp":   asRegex(matchParameter),
}

// anyOf returns a matcher that takes several values, as in Traefik 2.
func anyOf(build func(value string, v2 bool) (ingress.Condition, error)) matcher {
	return func(args []string, v2 bool) (ingress.Condition, error) {
		var all []ingress.Condition
		for _, arg := range args {
			c, err := build(arg, v2)
			if err != nil {
				return c, err
			}
			all = append(all, c)
		}
		return combine(ingress.Any, all), nil
	}
}

func asRegex(build matcher) matcher {
	return func(args []string, v2 bool) (ingress.Condition, error) {
		c, err := build(args, v2)
		if err != nil {
			return c, err
		}
		c.Regex = true
		return c, checkRegex(c.Value)
	}
}

func regexCondition(kind ingress.ConditionType, expression string) (ingress.Condition, error) {
	return ingress.Condition{Type: kind, Value: expression, Regex: true}, checkRegex(expression)
}

// checkRegex returns why an expression is invalid, without quoting it.
func checkRegex(expression string) error {
	_, err := regexp.Compile(expression)
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		return errors.New("must be a regular expression: " + invalid.Code.String())
	}
	return err
}

func matchHost(name string, _ bool) (ingress.Condition, error) {
	name = strings.TrimSuffix(strings.ToLower(name), ".")
	parent, isWildcard := strings.CutPrefix(name, "*.")
	if len(validation.IsDNS1123Subdomain(strings.ReplaceAll(parent, "_", "x"))) > 0 {
		return ingress.Condition{}, errors.New("must be a host name without a port, such as shop.example.com")
	}
	if isWildcard {
		return regexCondition(ingress.HostIs, `^[^.]+\.`+regexp.QuoteMeta(parent)+"$")
	}
	return ingress.Condition{Type: ingress.HostIs, Value: name}, nil
}

func matchHostRegexp(expression string, v2 bool) (ingress.Condition, error) {
	if v2 || placeholder.MatchString(expression) {
		expression = "(?i)^" + fromTemplate(expression, "[^.]+") + "$"
	}
	return regexCondition(ingress.HostIs, expression)
}

// pathMatcher returns the matcher for a literal path. If the path has placeholders, its expression ends in end.
func pathMatcher(kind ingress.ConditionType, end string) func(string, bool) (ingress.Condition, error) {
	return func(path string, _ bool) (ingress.Condition, error) {
		switch {
		case !strings.HasPrefix(path, "/"):
			return ingress.Condition{}, errors.New("must begin with /")
		case placeholder.MatchString(path):
			return regexCondition(ingress.PathIs, "^"+fromTemplate(path, "[^/]+")+end)
		}
		return ingress.Condition{Type: kind, Value: ingress.Decode(path)}, nil
	}
}

func matchPathRegexp(expression string, _ bool) (ingress.Condition, error) {
	return regexCondition(ingress.PathIs, ingress.DecodeRegex(expression))
}

// placeholder finds {name} and {name:expression} of Traefik 2. It skips \p{L}, \x{A0} and escaped braces.
var placeholder = regexp.MustCompile(`(^|[^\\pPx]|(^|[^\\])[pPx])\{[A-Za-z_][\w-]*[:}]`)

// fromTemplate converts text with placeholders to a regular expression. A placeholder without an expression of its own
// matches fallback.
func fromTemplate(template, fallback string) string {
	var out strings.Builder
	depth, start := 0, 0
	for i := range len(template) {
		switch {
		case template[i] == '{':
			depth++
			if depth == 1 {
				out.WriteString(regexp.QuoteMeta(template[start:i]))
				start = i
			}
		case template[i] == '}' && depth > 0:
			depth--
			if depth == 0 {
				_, expression, has := strings.Cut(template[start:i], ":")
				if !has {
					expression = fallback
				}
				out.WriteString("(?:" + expression + ")")
				start = i + 1
			}
		}
	}
	if depth > 0 {
		return "(" // unbalanced, and reported as such
	}
	return out.String() + regexp.QuoteMeta(template[start:])
}

func matchMethod(method string, _ bool) (ingress.Condition, error) {
	return ingress.Condition{Type: ingress.MethodIs, Value: strings.ToUpper(method)}, nil
}

func matchClient(text string, _ bool) (ingress.Condition, error) {
	prefix, err := ParsePrefix(text)
	return ingress.Condition{Type: ingress.ClientIn, Value: prefix.String()}, err
}

// ParsePrefix parses an IP address or a CIDR.
func ParsePrefix(text string) (netip.Prefix, error) {
	text = strings.TrimSpace(text)
	if address, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		return prefix, errors.New("must be an IP address or a CIDR, such as 10.0.0.0/8")
	}
	return prefix.Masked(), nil
}

var errNameAndValue = errors.New("takes a name and a value")

func matchHeader(args []string, _ bool) (ingress.Condition, error) {
	if len(args) != 2 {
		return ingress.Condition{}, errNameAndValue
	}
	return ingress.Condition{Type: ingress.HeaderIs, Name: args[0], Value: args[1]}, nil
}

// matchParameter matches a name and a value. A missing value is empty.
func matchParameter(args []string, _ bool) (ingress.Condition, error) {
	if len(args) > 2 {
		return ingress.Condition{}, errNameAndValue
	}
	return ingress.Condition{Type: ingress.QueryIs, Name: args[0], Value: strings.Join(args[1:], "")}, nil
}

// matchQuery is like matchParameter, but also takes the name=value pairs of Traefik 2. All of them must match.
func matchQuery(args []string, v2 bool) (ingress.Condition, error) {
	if !strings.Contains(args[0], "=") {
		return matchParameter(args, v2)
	}
	var all []ingress.Condition
	for _, pair := range args {
		name, value, _ := strings.Cut(pair, "=")
		c := ingress.Condition{Type: ingress.QueryIs, Name: name, Value: value}
		if value == "" || placeholder.MatchString(value) {
			c.Regex = true
			if value != "" {
				c.Value = "^" + fromTemplate(value, ".*") + "$"
			}
			if err := checkRegex(c.Value); err != nil {
				return c, err
			}
		}
		all = append(all, c)
	}
	return combine(ingress.All, all), nil
}
