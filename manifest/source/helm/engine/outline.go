package engine

import (
	"fmt"
	"regexp"
	"strings"
)

// outline is a key, a list item or a document in a template, as far as its indentation tells. It ignores the template's
// logic, so it has the keys of all branches.
type outline struct {
	line, indent int
	key          string // "" for a list item or a document
	rest         string // what follows the key
	actions      string // the lines below the key that have only actions
	children     []*outline
}

var outlineLine = regexp.MustCompile(`^( *)(- +)?(?:"?([\w./-]+)"?:(?: |$))?(.*)`)

// parseOutline returns an outline whose children are the documents of a template.
func parseOutline(text string) *outline {
	root := &outline{line: 1, indent: -2}
	open := []*outline{root}
	add := func(o *outline) {
		for open[len(open)-1].indent >= o.indent {
			open = open[:len(open)-1]
		}
		parent := open[len(open)-1]
		parent.children, open = append(parent.children, o), append(open, o)
	}
	for i, line := range strings.Split(text, "\n") {
		match := outlineLine.FindStringSubmatch(strings.TrimRight(line, " \r"))
		indent, dash, key, rest := 2*len(match[1]), match[2], match[3], strings.TrimSpace(match[4])
		if strings.HasPrefix(line, "---") {
			open = open[:1]
			continue
		}
		if len(open) == 1 && key != "" {
			add(&outline{line: i + 1, indent: -1})
		}
		if dash != "" { // a list item may have the indentation of its key
			add(&outline{line: i + 1, indent: indent + 1, rest: rest})
		}
		if key != "" {
			add(&outline{line: i + 1, indent: indent + 2*len(dash), key: key, rest: rest})
		} else if last := open[len(open)-1]; dash == "" && len(last.actions) < maxActions {
			last.actions += rest
		}
	}
	return root
}

// maxActions limits outline.actions, in bytes. The first lines below a key name its value.
const maxActions = 300

// isLiteral reports whether the template has a scalar as it is.
func (o *outline) isLiteral(text string) bool {
	return o.rest != "" && strings.Trim(o.rest, `"'`) == text
}

// child returns the child with a key that most likely has produced v, or nil.
func (o *outline) child(key string, v any) (best *outline) {
	bestScore := 0
	for _, child := range o.children {
		if child.key != key {
			continue
		}
		if score := child.score(v, 2); score > bestScore {
			best, bestScore = child, score
		}
	}
	return best
}

// score says how well an outline fits a value, down to a depth. It is not positive if they contradict each other.
func (o *outline) score(v any, depth int) int {
	switch v := v.(type) {
	case []any, nil:
		return 1
	case map[string]any:
		score, best := 1, map[string]int{}
		for _, child := range o.children {
			if item, ok := v[child.key]; ok && depth > 0 {
				if s, seen := best[child.key]; !seen || s < child.score(item, depth-1) {
					best[child.key] = child.score(item, depth-1)
				}
			}
		}
		for _, s := range best {
			score += s
		}
		return score
	}
	switch {
	case o.isLiteral(fmt.Sprint(v)):
		return 3
	case o.rest == "" || strings.ContainsAny(o.rest, `{|>#\`):
		return 1
	}
	return -3
}
