package traefik

import (
	"strings"
	"testing"
)

func TestParseRuleFindsHostsOrSaysWhatIsWrong(t *testing.T) {
	for rule, want := range map[string]string{
		"Host('A.test.') || (host('b.test') &&\n Path('/'))": "a.test b.test",
		"Host('a.test') || PathPrefix('/x')":                 "* a.test",
		"!Host('a.test')":                                    "*",
		"Host('a.test') && HostRegexp('^b')":                 "",
		`Host('a.test') && HostRegexp('^\p{L}\.test$')`:      "a.test",
		"Host('a.test') && HostRegexp('{x:[a-z]{1}}.test')":  "a.test",
		"Host('a.test') Path('/')":                           "expected && or || at character 16",
		"(Host('a.test')":                                    "expected ) at character 16",
		"Host(a.test)":                                       "expected a value in backticks at character 6",
		"Path('x')":                                          "Path: must begin with /",
		"Header('hunter2')":                                  "Header: takes a name and a value",

		"HeaderRegexp('a', 'hunter2(')": "HeaderRegexp: must be a regular expression: missing closing )",
		strings.Repeat("(", 1000):       "is nested more than 32 levels deep",
		strings.Repeat("!", 1<<20):      "is longer than 16384 bytes: split it",
	} {
		c, err := ParseRule(strings.ReplaceAll(rule, "'", "`"), "")
		var got string
		if err != nil {
			got = err.Error()
		} else {
			got = strings.Join(Hosts(c), " ")
		}
		if got != want {
			t.Errorf("%.60s: got %q, want %q", rule, got, want)
		}
	}
}
