package review

import (
	"fmt"
	"html"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/plan/linediff"
)

const (
	// maxDiffBytes limits the total size of the line diffs in one comment, so that they leave room for other objects.
	// It also limits the total size of the manifests.
	maxDiffBytes = 20_000
	// maxOpenLines is how many lines of changed fields are shown without a click.
	maxOpenLines = 25
)

// writeObjectChanges lists the changed objects, then the deleted ones, then the new ones. A comment is truncated from
// its end, and the diff of the pull request already shows new objects well.
func (r *Review) writeObjectChanges(b *commentBuilder) {
	b.list("Charts", bullets(r.Report.Charts, func(c plan.ChartChange) string {
		return codeSpan(c.Namespace+"/"+c.Release) + ": " + messageSpan(c.String())
	}))
	var changed, deleted, created []plan.ObjectChange
	for _, c := range plan.Fold(r.Report.Objects) {
		switch c.Action {
		case plan.Create:
			created = append(created, c)
		case plan.Delete:
			deleted = append(deleted, c)
		default:
			changed = append(changed, c)
		}
	}
	r.writeChangedObjects(b, changed)
	b.list(display.Plural(len(deleted), "deleted "+nounFor(deleted)), bullets(deleted, r.objectText))
	r.writeNewObjects(b, created)
}

// nounFor returns what folded changes are: objects, or else a kind of part of Compose projects, such as services.
func nounFor(changes []plan.ObjectChange) string {
	noun := "object"
	for i, c := range changes {
		switch {
		case c.Compose == nil:
			return "object"
		case i == 0:
			noun = c.Compose.Kind
		case c.Compose.Kind != noun:
			noun = "part"
		}
	}
	return noun
}

// writeChangedObjects adds the changes field by field. They are collapsed unless they are few.
func (r *Review) writeChangedObjects(b *commentBuilder, changes []plan.ObjectChange) {
	var items []string
	diffBudget := maxDiffBytes
	for _, c := range changes {
		items = append(items, "- "+r.objectText(c))
		items = append(items, fieldItems(&c, &diffBudget)...)
		items = append(items, encryptionItems(&c)...)
	}
	untouched := strconv.Itoa(r.Report.Counts.Untouched)
	if parts := r.Report.Parts(); parts != nil {
		untouched = wording.Untouched(parts)
	}
	title := display.Plural(len(changes), "changed "+nounFor(changes))
	if untouched != "" {
		title += "; " + untouched + " untouched"
	}
	if strings.Count(strings.Join(items, "\n"), "\n") < maxOpenLines {
		b.section(title, items)
	} else {
		b.details(title, items)
	}
}

// writeNewObjects lists new objects with their collapsed manifests. Unless they are few, each kind is collapsed too.
func (r *Review) writeNewObjects(b *commentBuilder, created []plan.ObjectChange) {
	var all []string
	byKind, budget := map[string][]string{}, maxDiffBytes
	for _, c := range created {
		lines := append([]string{"- " + r.objectText(c)}, encryptionItems(&c)...)
		if manifest := r.manifests[c.Title()]; manifest != "" && b.supportsDetails && budget > 0 {
			lines = append(lines, manifestBlock(manifest))
			budget -= len(manifest)
		}
		kind, _, _ := strings.Cut(c.Title(), " ")
		item := strings.Join(lines, "\n")
		all, byKind[kind] = append(all, item), append(byKind[kind], item)
	}
	title := display.Plural(len(created), "new "+nounFor(created))
	if len(created) <= maxVisibleItems {
		b.section(title, all)
		return
	}
	b.heading(title)
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		b.details(fmt.Sprintf("%s (%d)", html.EscapeString(kind), len(byKind[kind])), byKind[kind])
	}
}

// manifestBlock returns a collapsed manifest that continues a list item.
func manifestBlock(manifest string) string {
	block := codeBlock("  ", "yaml", strings.Split(manifest, "\n"))
	return "  " + detailsOpen + "manifest</summary>\n\n" + block + "\n\n  " + detailsClose
}

func encryptionItems(c *plan.ObjectChange) []string {
	if note := c.EncryptionNote(); note != "" {
		return []string{"  - " + note}
	}
	return nil
}

// objectText names an object and its file.
func (r *Review) objectText(c plan.ObjectChange) string {
	switch {
	case c.Path == "":
		return actionOf(&c)
	case c.Action == plan.Delete:
		return actionOf(&c) + " in " + r.links.deleted(c.Path, c.Line)
	}
	return actionOf(&c) + " in " + r.links.declared(c.Path, c.Line, 0)
}

func actionOf(c *plan.ObjectChange) string {
	name := titleSpan(c.Title())
	switch c.Action {
	case plan.Create:
		return name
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
				text = "\n" + codeBlock("    ", "diff", lines)
				*budget -= len(text)
			}
		}
		items = append(items, "  - "+codeSpan(f.Path)+":"+text)
	}
	return items
}

func fieldText(f fielddiff.Change) string {
	switch {
	case f.New == plan.Present:
		return "added"
	case f.Old == plan.Present:
		return "removed"
	case f.Encrypted:
		return "changes (encrypted)"
	case f.Old == fielddiff.Redacted || f.New == fielddiff.Redacted:
		return redactedChange
	case f.Old == "":
		return "set to " + codeSpan(f.New)
	case f.New == "":
		return "removed, was " + codeSpan(f.Old)
	}
	before, after := linediff.Excerpts(f.Old, f.New)
	return codeSpan(before) + " → " + codeSpan(after)
}

// problemText returns a problem or a note with its source location.
func (r *Review) problemText(p object.Problem) string {
	text := strings.TrimPrefix(object.Problem{Object: p.Object, Field: p.Field, Message: p.Message}.String(), ": ")
	if p.Path == "" {
		return messageSpan(text)
	}
	return r.links.declared(p.Path, p.Line, p.Column) + ": " + messageSpan(text)
}
