// Package traefik translates Traefik's rules and middlewares into those of the routers. It is pure, and knows no
// Kubernetes kinds. Its errors never quote a value, which may be secret. Start at ParseRule and Resolve.
package traefik

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

const (
	// maxRuleBytes limits a rule, and with it the work for each request.
	maxRuleBytes = 16 << 10
	// maxRuleDepth limits nested parentheses and negations.
	maxRuleDepth = 32
)

// ParseRule parses a rule such as Host(`example.com`) && PathPrefix(`/api`). It accepts the matchers of Traefik 2 and
// 3. Where the two differ, it reads the rule as Traefik 3 does, unless syntax is "v2" or the rule has {placeholders}.
func ParseRule(rule, syntax string) (*ingress.Condition, error) {
	if len(rule) > maxRuleBytes {
		return nil, fmt.Errorf("is longer than %d bytes: split it", maxRuleBytes)
	}
	p := &parser{rule: rule, rest: rule, v2: syntax == "v2"}
	c, err := p.parseAny(0)
	if err == nil && strings.TrimSpace(p.rest) != "" {
		err = p.expected("&& or ||")
	}
	if err != nil {
		return nil, err
	}
	return &c, nil
}

type parser struct {
	rule string
	rest string // what is not parsed yet
	v2   bool
}

// skip consumes a token if it comes next, and reports whether it did.
func (p *parser) skip(token string) (found bool) {
	p.rest, found = strings.CutPrefix(strings.TrimLeft(p.rest, " \t\r\n"), token)
	return found
}

func (p *parser) expected(what string) error {
	p.skip("")
	return fmt.Errorf("expected %s at character %d", what, len(p.rule)-len(p.rest)+1)
}

func (p *parser) parseAny(depth int) (ingress.Condition, error) {
	return p.parseList(ingress.Any, "||", func() (ingress.Condition, error) {
		return p.parseList(ingress.All, "&&", func() (ingress.Condition, error) { return p.parseOperand(depth) })
	})
}

func (p *parser) parseList(
	kind ingress.ConditionType, operator string, parseItem func() (ingress.Condition, error),
) (ingress.Condition, error) {
	var operands []ingress.Condition
	for len(operands) == 0 || p.skip(operator) {
		operand, err := parseItem()
		if err != nil {
			return operand, err
		}
		operands = append(operands, operand)
	}
	return combine(kind, operands), nil
}

func combine(kind ingress.ConditionType, operands []ingress.Condition) ingress.Condition {
	if len(operands) == 1 {
		return operands[0]
	}
	return ingress.Condition{Type: kind, Of: operands}
}

func (p *parser) parseOperand(depth int) (c ingress.Condition, err error) {
	switch {
	case depth > maxRuleDepth:
		return c, fmt.Errorf("is nested more than %d levels deep", maxRuleDepth)
	case p.skip("!"):
		c, err = p.parseOperand(depth + 1)
		return ingress.Condition{Type: ingress.Not, Of: []ingress.Condition{c}}, err
	case p.skip("("):
		if c, err = p.parseAny(depth + 1); err == nil && !p.skip(")") {
			err = p.expected(")")
		}
		return c, err
	}
	return p.parseMatcher()
}

var matcherName = regexp.MustCompile(`^[A-Za-z]+`)

func (p *parser) parseMatcher() (c ingress.Condition, err error) {
	name := matcherName.FindString(p.rest)
	build := matchers[strings.ToLower(name)]
	if build == nil {
		return c, p.expected("Host, HostRegexp, Path, PathPrefix, PathRegexp, Method, Header, HeaderRegexp, " +
			"Query, QueryRegexp or ClientIP")
	}
	if p.skip(name); !p.skip("(") {
		return c, p.expected("(")
	}
	var args []string
	for len(args) == 0 || p.skip(",") {
		p.skip("")
		quoted, err := strconv.QuotedPrefix(p.rest)
		if err != nil || quoted[0] == '\'' {
			return c, p.expected("a value in backticks")
		}
		p.skip(quoted)
		arg, _ := strconv.Unquote(quoted) // QuotedPrefix has checked it
		if arg == "" {
			return c, errors.New(name + ": a value must not be empty")
		}
		args = append(args, arg)
	}
	if !p.skip(")") {
		return c, p.expected(")")
	}
	if c, err = build(args, p.v2); err != nil {
		return c, fmt.Errorf("%s: %w", name, err)
	}
	return c, nil
}
