package iptables

import (
	"regexp"
	"slices"
	"strings"
)

// Names of chains and targets.
const (
	Input      = "INPUT"
	Forward    = "FORWARD"
	Prerouting = "PREROUTING"
	Docker     = "DOCKER"
	DockerUser = "DOCKER-USER"
	// ClusterPrefix begins the names of every cluster's chains.
	ClusterPrefix = "MAINSTAY-"

	Accept = "ACCEPT"
	Drop   = "DROP"
	Reject = "REJECT"
	Return = "RETURN"
)

// Table holds the chains of a table, by name.
type Table map[string]Chain

// Chain is a list of rules. Only built-in chains have a Policy.
type Chain struct {
	Policy string
	Rules  []Rule
}

// Rule is one rule of a chain.
type Rule struct {
	Text    string // as listed, without "-A CHAIN"
	Comment string
	Matches []Match
	Target  string // a verdict, a chain, or an action such as LOG
	IsGoto  bool   // a packet that returns from Target also leaves the rule's chain
}

// Match is one condition of a rule, such as "! -s 10.0.0.0/8".
type Match struct {
	Option  string
	Value   string
	Negated bool
}

// Has reports whether a chain exists.
func (t Table) Has(chain string) bool {
	_, exists := t[chain]
	return exists
}

// Index returns the position of the first rule with a target, or -1.
func (c Chain) Index(target string) int {
	return slices.IndexFunc(c.Rules, func(r Rule) bool { return r.Target == target })
}

// Parse reads the output of `iptables -S`.
func Parse(listing string) Table {
	table := Table{}
	for line := range strings.Lines(listing) {
		command, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, text, _ := strings.Cut(rest, " ")
		chain := table[name]
		switch command {
		case "-N":
		case "-P":
			chain.Policy = text
		case "-A":
			chain.Rules = append(chain.Rules, parseRule(text))
		default:
			continue
		}
		table[name] = chain
	}
	return table
}

// optionPattern matches an option, with its negation and its values.
var optionPattern = regexp.MustCompile(`(! )?(-\S+)((?: "(?:\\.|[^"\\])*"| [^-!\s]\S*)*)`)

func parseRule(text string) Rule {
	rule := Rule{Text: text}
	for _, found := range optionPattern.FindAllStringSubmatch(text, -1) {
		m := Match{Option: found[2], Value: strings.Trim(found[3], ` "`), Negated: found[1] != ""}
		switch m.Option {
		case "-m": // a module's conditions are in its options
		case "--comment":
			rule.Comment = m.Value
		case "-j", "-g":
			rule.Target, rule.IsGoto = m.Value, m.Option == "-g"
			return rule
		default:
			rule.Matches = append(rule.Matches, m)
		}
	}
	return rule
}
