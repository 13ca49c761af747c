package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

// printPlan prints what a commit would do, or the problems that would cause it to be rejected.
func printPlan(w io.Writer, r *plan.Report) error {
	switch {
	case len(r.Problems) > 0:
		printProblems(w, r.Problems, len(r.Problems))
		return nil
	case r.Empty() && r.Counts.NotCompared > 0:
		fmt.Fprintf(w, "%s unchanged%s.\n", plural(r.Counts.Untouched, "object"), movedText(r.Counts))
		printUnknownSecrets(w, r.Counts.NotCompared)
		return nil
	case r.Empty():
		untouched := plural(r.Counts.Untouched, "object") + " unchanged" + movedText(r.Counts)
		_, err := fmt.Fprintf(w, "%s No changes: %s.\n", green.paint(w, "✓"), untouched)
		return err
	}
	changes := plan.Fold(r.Objects)
	if err := printChanges(w, changes, func(i int) [][]cell { return fieldRows(changes[i].Fields) }); err != nil {
		return err
	}
	var rows [][]cell
	for _, c := range r.Charts {
		rows = append(rows, []cell{{"Chart", cyan}, {oneLine(c.Namespace + "/" + c.Release + ": " + c.String()), ""}})
	}
	rows = append(rows,
		[]cell{{"Objects", cyan}, {objectCounts(r.Counts), ""}},
		[]cell{{r.Words().Pods, cyan}, {podCounts(r.Pods), ""}},
	)
	if err := writeGrid(w, "", rows); err != nil {
		return err
	}
	if err := printPods(w, r.Pods); err != nil {
		return err
	}
	printMachines(w, &r.Pods)
	if r.Counts.NotCompared > 0 {
		fmt.Fprintln(w)
		printUnknownSecrets(w, r.Counts.NotCompared)
	}
	printWarnings(w, "New privileges", yellow, r.Privileges())
	printTransfers(w, r)
	printWarnings(w, "Host paths", red, r.HostPaths)
	printWarnings(w, "Volumes larger than their disk", yellow, r.Oversized)
	if err := printVolumes(w, r.Volumes); err != nil {
		return err
	}
	printRenames(w, r.Renames, r.Words().Claim)
	printRequestedDeletions(w, r)
	if r.Held == nil {
		return nil
	}
	_, err := fmt.Fprintf(w, "\n%s The commit would be held: %s.\n", red.paint(w, "✗"), oneLine(r.Held.Reason()))
	return cmp.Or(err, printConfirm(w, r.Held.Confirm))
}

// printWarnings prints a section with a line for each item, or nothing if there are none.
func printWarnings[T fmt.Stringer](w io.Writer, heading string, colour Colour, items []T) {
	if len(items) > 0 {
		fmt.Fprintf(w, "\n%s\n", cyan.paint(w, heading))
	}
	for _, item := range items {
		fmt.Fprintf(w, "  %s %s\n", colour.paint(w, "!"), oneLine(item.String()))
	}
}

// actionStyle is how an action is shown: a sign, a colour and, if the sign alone may be misunderstood, an explanation.
type actionStyle struct {
	sign   string
	colour Colour
	note   string
}

func styleOf(a plan.Action) actionStyle {
	switch a {
	case plan.Create:
		return actionStyle{"+", green, ""}
	case plan.Delete:
		return actionStyle{"-", red, ""}
	case plan.Replace:
		return actionStyle{"±", yellow, " (deleted and recreated)"}
	}
	return actionStyle{"~", yellow, ""}
}

func fieldRows(fields []plan.FieldChange) (rows [][]cell) {
	for _, f := range fields {
		rows = append(rows, []cell{{oneLine(f.Path), ""}, {fieldText(f), ""}})
	}
	return rows
}

// printChanges prints each object, followed by the rows for its changed fields. rowsOf is called with the object's
// index.
func printChanges(w io.Writer, changes []plan.ObjectChange, rowsOf func(i int) [][]cell) error {
	var headings [][]cell
	for _, c := range changes {
		style := styleOf(c.Action)
		if c.RunsAgain() {
			style.note = " (runs again)"
		}
		if remark := c.Remark(); remark != "" {
			style.note = " (" + oneLine(remark) + ")"
		}
		headings = append(headings, []cell{
			{style.sign + " " + oneLine(c.Title()) + style.note, style.colour},
			{changeLocation(c), faint},
		})
	}
	aligned := gridLines(w, "", headings, wrapCell)
	for i := range changes {
		fmt.Fprintln(w, aligned[i])
		if err := printFields(w, &changes[i], rowsOf(i)); err != nil {
			return err
		}
	}
	if len(changes) > 0 {
		fmt.Fprintln(w)
	}
	return nil
}

// printFields prints one row for each field of c. If a field has a line diff, the diff is printed below the row in
// place of the last cell.
func printFields(w io.Writer, c *plan.ObjectChange, rows [][]cell) error {
	diffs := make([][]string, len(rows))
	for i, row := range rows {
		diffs[i] = c.DiffOf(c.Fields[i])
		if diffs[i] != nil {
			row[len(row)-1].text = "changes:"
		}
	}
	colours := map[byte]Colour{'-': red, '+': green, '@': faint}
	var lines []string
	for i, row := range gridLines(w, "    ", rows, wrapCell) {
		lines = append(lines, row)
		for _, line := range diffs[i] {
			lines = append(lines, "      "+colours[line[0]].paint(w, line))
		}
	}
	if note := c.EncryptionNote(); note != "" {
		lines = append(lines, "    "+yellow.paint(w, "?")+" "+note)
	}
	return writeLines(w, lines)
}

func changeLocation(c plan.ObjectChange) string {
	switch {
	case c.Path == "":
		return ""
	case c.Action == plan.Delete:
		return fmt.Sprintf("was at %s:%d", oneLine(c.Path), c.Line)
	}
	return fmt.Sprintf("%s:%d", oneLine(c.Path), c.Line)
}

// encryptedText is shown in place of a value that is encrypted in Git.
const encryptedText = "(encrypted)"

func fieldText(f plan.FieldChange) string {
	before, after := plan.Excerpts(object.Printable(f.Old), object.Printable(f.New))
	if f.Encrypted {
		before, after = encryptedText, encryptedText
	}
	switch {
	case f.New == plan.Present:
		return "added"
	case f.Old == plan.Present:
		return "removed"
	case f.Old == "":
		return "set to " + after
	case f.New == "":
		return "removed (was " + before + ")"
	case f.Old == plan.Redacted && f.New == plan.Redacted:
		return "changes " + after
	}
	return before + " → " + after
}

func objectCounts(c plan.Counts) string {
	return joinCounts(
		countText(c.Created, "to create"),
		countText(c.Changed, "to change"),
		countText(c.Replaced, "to replace"),
		countText(c.Deleted, "to delete"),
		fmt.Sprintf("%d unchanged%s", c.Untouched, movedText(c)+notComparedText(c)),
	)
}

func notComparedText(c plan.Counts) string {
	if c.NotCompared == 0 {
		return ""
	}
	return fmt.Sprintf("; %s not compared", plural(c.NotCompared, "Secret"))
}

func movedText(c plan.Counts) string {
	if c.Moved == 0 {
		return ""
	}
	return fmt.Sprintf(", %d of them moved in the repository", c.Moved)
}

func podCounts(p plan.PodReport) string {
	text := joinCounts(changedPods(p.Created, p.Replaced, p.Deleted), fmt.Sprintf("%d kept", p.Kept))
	if p.Unschedulable > 0 {
		text += fmt.Sprintf("; %d would be unschedulable", p.Unschedulable)
	}
	if len(p.Preempted) > 0 {
		text += fmt.Sprintf("; %d would be preempted", len(p.Preempted))
	}
	return text
}

// countText returns "3 new", or "" if n is 0.
func countText(n int, what string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d %s", n, what)
}

// joinCounts joins parts with commas. It skips empty strings.
func joinCounts(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ", ")
}

// printPods prints for each workload how many Pods are new, replaced, removed and kept, where new Pods would be
// scheduled, and why any would be unschedulable.
func printPods(w io.Writer, pods plan.PodReport) error {
	var rows [][]cell
	var warnings []string
	for _, wl := range pods.Workloads {
		name := wl.Title()
		counts := joinCounts(changedPods(wl.Created, wl.Replaced, wl.Deleted), countText(wl.Kept, "kept"))
		rows = append(rows, plainCells(name, counts, placementText(&wl)))
		for _, u := range wl.Unschedulable {
			warnings = append(warnings, fmt.Sprintf("%s: %s unschedulable: %s",
				name, plural(u.Pods, wl.Noun()), oneLine(u.Reason)))
		}
	}
	if err := writeGrid(w, "  ", rows); err != nil {
		return err
	}
	for _, p := range pods.Preempted {
		const text = "%s %s/%s would preempt Pod %s/%s on node %s"
		warnings = append(warnings, fmt.Sprintf(text, p.By.Kind, p.By.Namespace, p.By.Name, p.Namespace, p.Pod, p.Node))
	}
	for _, o := range pods.Outages() {
		warnings = append(warnings, o.Title+" would have no "+o.Noun+"s left to serve traffic")
	}
	for _, text := range warnings {
		fmt.Fprintf(w, "  %s %s\n", red.paint(w, "!"), text)
	}
	if pods.Unfinished != "" {
		fmt.Fprintf(w, "  %s %s\n", yellow.paint(w, "!"), oneLine(pods.Unfinished))
	}
	return nil
}

func changedPods(created, replaced, deleted int) string {
	return joinCounts(countText(created, "new"), countText(replaced, "replaced"), countText(deleted, "removed"))
}

// placementText says where a workload's new Pods would be scheduled.
func placementText(w *plan.Workload) string {
	var parts []string
	for _, n := range w.Nodes {
		parts = append(parts, fmt.Sprintf("%s ×%d", n.Node, n.Pods))
	}
	if len(parts) > 0 {
		parts[0] = "on " + parts[0]
	}
	return joinCounts(append(parts, countText(w.Gated, "held by scheduling gates"), oneLine(w.Waits))...)
}
