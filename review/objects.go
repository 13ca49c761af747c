package review

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

// objects adds the changes field by field, folded.
func (r *Review) objects(p *page) {
	var items []string
	for i := range r.Report.Objects {
		change := &r.Report.Objects[i]
		items = append(items, "- "+actionOf(change)+where(change))
		items = append(items, fields(change)...)
	}
	changed := count(len(r.Report.Objects), "changed object")
	p.fold(fmt.Sprintf("%s, field by field; %d untouched", changed, r.Report.Counts.Untouched), items)
}

func actionOf(c *plan.ObjectChange) string {
	name := c.Kind + " " + code(strings.TrimPrefix(c.Namespace+"/"+c.Name, "/"))
	switch c.Action {
	case plan.Create:
		return "new: " + name
	case plan.Delete:
		return "deleted: " + name
	case plan.Replace:
		if c.RunsAgain() {
			return "runs again: " + name
		}
		return "stopped and recreated: " + name
	}
	if c.Resized {
		return "resized in place: " + name
	}
	return name
}

func where(c *plan.ObjectChange) string {
	if c.Path == "" {
		return ""
	}
	return " in " + code(fmt.Sprintf("%s:%d", c.Path, c.Line))
}

// hidden is shown in place of a change to a value that may be secret.
const hidden = "changes (hidden)"

// fields lists the changed fields of an object. For a Secret it only says that it changes, because labels and
// annotations may repeat its values.
func fields(c *plan.ObjectChange) (items []string) {
	if c.Kind == "Secret" && len(c.Fields) > 0 {
		return []string{"  - " + hidden}
	}
	for _, f := range c.Fields {
		items = append(items, "  - "+code(f.Path)+": "+fieldText(f))
	}
	return items
}

func fieldText(f plan.FieldChange) string {
	switch {
	case f.Old == plan.Concealed || f.New == plan.Concealed:
		return hidden
	case f.Old == "":
		return "set to " + code(f.New)
	case f.New == "":
		return "removed, was " + code(f.Old)
	}
	before, after := fromDifference(f.Old, f.New)
	return code(before) + " → " + code(after)
}

// lead is how many characters are shown before the first difference of long values: about a line of a file.
const lead = 30

// fromDifference drops the common prefix of two values that are too long to show in full. Otherwise a change far down
// in a file would show the same text twice.
func fromDifference(before, after string) (string, string) {
	a, b := []rune(before), []rune(after)
	common := 0
	for common < min(len(a), len(b)) && a[common] == b[common] {
		common++
	}
	if max(len(a), len(b)) <= maxValue || common <= lead {
		return before, after
	}
	return "…" + string(a[common-lead:]), "…" + string(b[common-lead:])
}

// problems lists problems or notes with their places.
func problems(found []object.Problem) (items []string) {
	for _, p := range found {
		place := object.Problem{Path: p.Path, Line: p.Line, Column: p.Column}.String()
		text := strings.TrimPrefix(object.Problem{Object: p.Object, Field: p.Field, Message: p.Message}.String(), ": ")
		if place != "" {
			place = code(place) + ": "
		}
		items = append(items, "- "+place+codeUpTo(maxMessage, text))
	}
	return items
}
