package review

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

// maxDiffBytes limits the total size of the line diffs in one comment, so that they leave room for the other objects.
const maxDiffBytes = 20_000

// writeObjectChanges adds the changes field by field, in a collapsed section.
func (r *Review) writeObjectChanges(b *commentBuilder) {
	var charts, items []string
	for _, c := range r.Report.Charts {
		release := codeSpan(c.Namespace + "/" + c.Release)
		charts = append(charts, "- "+release+": "+messageSpan(c.String()))
	}
	b.list("Charts", charts)
	diffBudget := maxDiffBytes
	changes := plan.Fold(r.Report.Objects)
	for i := range changes {
		change := &changes[i]
		items = append(items, "- "+actionOf(change)+sourceLocation(change))
		items = append(items, fieldItems(change, &diffBudget)...)
		if note := change.EncryptionNote(); note != "" {
			items = append(items, "  - "+note)
		}
	}
	changed := pluralize(len(r.Report.Objects), "changed object")
	b.details(fmt.Sprintf("%s, field by field; %d untouched", changed, r.Report.Counts.Untouched), items)
}

func actionOf(c *plan.ObjectChange) string {
	name := titleSpan(c.Title())
	switch c.Action {
	case plan.Create:
		return "new: " + name
	case plan.Delete:
		if c.Retained {
			return "deleted, but " + c.Remark() + ": " + name
		}
		return "deleted: " + name
	case plan.Replace:
		if c.RunsAgain() {
			return "runs again: " + name
		}
		return "stopped and recreated: " + name
	}
	if remark := c.Remark(); remark != "" {
		return remark + ": " + name
	}
	return name
}

// titleSpan returns a title such as "Deployment shop/web" with the name as code.
func titleSpan(title string) string {
	kind, name, _ := strings.Cut(title, " ")
	return kind + " " + codeSpan(name)
}

func sourceLocation(c *plan.ObjectChange) string {
	if c.Path == "" {
		return ""
	}
	return " in " + codeSpan(fmt.Sprintf("%s:%d", c.Path, c.Line))
}

// redactedChange is shown in place of a change to a value that may be secret.
const redactedChange = "changes (hidden)"

// fieldItems lists the changed fields of an object. For a Secret it only says that it changes, because labels and
// annotations may repeat its values. It subtracts the size of its diffs from budget.
func fieldItems(c *plan.ObjectChange, budget *int) (items []string) {
	if c.Kind == "Secret" && c.Compose == nil && len(c.Fields) > 0 {
		return []string{"  - " + redactedChange}
	}
	for _, f := range c.Fields {
		text := " " + fieldText(f)
		if *budget > 0 {
			if lines := c.DiffOf(f); lines != nil {
				text = "\n" + diffBlock("    ", lines)
				*budget -= len(text)
			}
		}
		items = append(items, "  - "+codeSpan(f.Path)+":"+text)
	}
	return items
}

func fieldText(f plan.FieldChange) string {
	switch {
	case f.New == plan.Present:
		return "added"
	case f.Old == plan.Present:
		return "removed"
	case f.Encrypted:
		return "changes (encrypted)"
	case f.Old == plan.Redacted || f.New == plan.Redacted:
		return redactedChange
	case f.Old == "":
		return "set to " + codeSpan(f.New)
	case f.New == "":
		return "removed, was " + codeSpan(f.Old)
	}
	before, after := plan.Excerpts(f.Old, f.New)
	return codeSpan(before) + " → " + codeSpan(after)
}

// problemText returns a problem or a note with its source location.
func problemText(p object.Problem) string {
	location := object.Problem{Path: p.Path, Line: p.Line, Column: p.Column}.String()
	text := strings.TrimPrefix(object.Problem{Object: p.Object, Field: p.Field, Message: p.Message}.String(), ": ")
	if location != "" {
		location = codeSpan(location) + ": "
	}
	return location + messageSpan(text)
}
