package helm

import (
	"errors"
	"path"
	"strings"
)

// ignoreRule is a line of a .helmignore. Its syntax resembles Git's, but its meaning differs.
type ignoreRule struct {
	pattern                  string
	negated, dirOnly, isPath bool
}

// parseIgnore returns the rules in a .helmignore, followed by Helm's own. On an error, line says where it is.
func parseIgnore(text string) (rules []ignoreRule, line int, err error) {
	for text := range strings.Lines(strings.TrimPrefix(text, "\ufeff") + "\ntemplates/.?*") {
		line++
		text = strings.TrimSpace(text)
		if text == "" || text[0] == '#' {
			continue
		}
		if _, err := path.Match(text, "abc"); err != nil || strings.Contains(text, "**") {
			return nil, line, errors.New("is not a pattern that Helm accepts: use *, ? and [a-z], but not **")
		}
		var rule ignoreRule
		text, rule.negated = strings.CutPrefix(text, "!")
		text, rule.dirOnly = strings.CutSuffix(text, "/")
		rule.pattern, rule.isPath = strings.TrimPrefix(text, "/"), strings.Contains(text, "/")
		rules = append(rules, rule)
	}
	return rules, 0, nil
}

// isIgnored reports whether a path in a chart is ignored. As in Helm, a negated rule ignores
// all that it does not match.
func isIgnored(rules []ignoreRule, name string, isDir bool) bool {
	for _, rule := range rules {
		subject := name
		if !rule.isPath {
			subject = path.Base(name)
		}
		matches, _ := path.Match(rule.pattern, subject) // parseIgnore has checked the pattern
		if (matches && (isDir || !rule.dirOnly)) != rule.negated {
			return true
		}
	}
	return false
}
