package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/mainstay-cluster/mainstay/plan"
)

// maxValue is the length at which a field's value is cut, in characters: enough for an image with its digest.
const maxValue = 120

// printPlan prints what a commit would do, or the problems for which it would be rejected.
func printPlan(w io.Writer, r *plan.Report) error {
	switch {
	case len(r.Problems) > 0:
		printProblems(w, r.Problems, len(r.Problems))
		return nil
	case r.Empty():
		untouched := plural(r.Counts.Untouched, "object") + " untouched" + moved(r.Counts) + notCompared(r.Counts)
		_, err := fmt.Fprintf(w, "%s Nothing would change: %s.\n", paint(w, green, "✓"), untouched)
		return err
	}
	if err := printChanges(w, r.Objects, func(i int) [][]cell { return fieldRows(r.Objects[i].Fields) }); err != nil {
		return err
	}
	rows := [][]cell{
		{{"Objects", cyan}, {objectCounts(r.Counts), ""}},
		{{"Pods", cyan}, {podCounts(r.Pods), ""}},
	}
	if err := writeGrid(w, "", rows); err != nil {
		return err
	}
	if err := printPods(w, r.Pods); err != nil {
		return err
	}
	printOversized(w, r.Oversized)
	if err := printVolumes(w, r.Volumes); err != nil || r.Held == nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%s The commit would be held: %s.\n", paint(w, red, "✗"), oneLine(r.Held.Reason()))
	return cmp.Or(err, printConfirm(w, r.Held.Confirm))
}

// mark is how an action is shown: a sign, a colour and, if the sign alone may be misunderstood, an explanation.
type mark struct{ sign, colour, word string }

func markOf(a plan.Action) mark {
	switch a {
	case plan.Create:
		return mark{"+", green, ""}
	case plan.Delete:
		return mark{"-", red, ""}
	case plan.Replace:
		return mark{"±", yellow, " (stopped and made anew)"}
	}
	return mark{"~", yellow, ""}
}

func fieldRows(fields []plan.FieldChange) (rows [][]cell) {
	for _, f := range fields {
		rows = append(rows, []cell{{oneLine(f.Path), ""}, {fieldText(f), ""}})
	}
	return rows
}

// printChanges prints each object, and below it the rows for its changed fields. rowsOf gets the object's index.
func printChanges(w io.Writer, changes []plan.ObjectChange, rowsOf func(i int) [][]cell) error {
	var heads [][]cell
	for _, c := range changes {
		m := markOf(c.Action)
		if c.RunsAgain() {
			m.word = " (runs again)"
		}
		if c.Resized {
			m.word = " (resized in place)"
		}
		name := c.Kind + " " + strings.TrimPrefix(c.Namespace+"/"+c.Name, "/")
		heads = append(heads, []cell{{m.sign + " " + oneLine(name) + m.word, m.colour}, {whereOf(c), faint}})
	}
	aligned := gridLines(w, "", heads, wrapped)
	for i := range changes {
		fmt.Fprintln(w, aligned[i])
		if err := writeGrid(w, "    ", rowsOf(i)); err != nil {
			return err
		}
	}
	if len(changes) > 0 {
		fmt.Fprintln(w)
	}
	return nil
}

func whereOf(c plan.ObjectChange) string {
	switch {
	case c.Path == "":
		return ""
	case c.Action == plan.Delete:
		return fmt.Sprintf("was at %s:%d", oneLine(c.Path), c.Line)
	}
	return fmt.Sprintf("%s:%d", oneLine(c.Path), c.Line)
}

func fieldText(f plan.FieldChange) string {
	before, after := fit(oneLine(f.Old), maxValue), fit(oneLine(f.New), maxValue)
	switch {
	case f.Old == "":
		return "set to " + after
	case f.New == "":
		return "removed (was " + before + ")"
	case f.Old == plan.Concealed && f.New == plan.Concealed:
		return "changes " + plan.Concealed
	}
	return before + " → " + after
}

func objectCounts(c plan.Counts) string {
	parts := []string{
		count(c.Created, "to create"),
		count(c.Changed, "to change"),
		count(c.Replaced, "to replace"),
		count(c.Deleted, "to delete"),
	}
	return joinCounts(parts, fmt.Sprintf("%d untouched%s", c.Untouched, moved(c)+notCompared(c)))
}

func notCompared(c plan.Counts) string {
	if c.NotCompared == 0 {
		return ""
	}
	return fmt.Sprintf("; %s not compared", plural(c.NotCompared, "Secret"))
}

func moved(c plan.Counts) string {
	if c.Moved == 0 {
		return ""
	}
	return fmt.Sprintf(", %d of them moved in the repository", c.Moved)
}

func podCounts(p plan.PodReport) string {
	parts := []string{count(p.Created, "new"), count(p.Replaced, "replaced"), count(p.Deleted, "removed")}
	text := joinCounts(parts, fmt.Sprintf("%d kept", p.Kept))
	if p.Unschedulable > 0 {
		text += fmt.Sprintf("; %d would fit nowhere", p.Unschedulable)
	}
	if len(p.Preempted) > 0 {
		text += fmt.Sprintf("; %d would be preempted", len(p.Preempted))
	}
	return text
}

// count returns "3 new", or "" if n is 0.
func count(n int, what string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d %s", n, what)
}

// joinCounts joins parts and rest with commas. It skips empty ones.
func joinCounts(parts []string, rest string) string {
	var kept []string
	for _, p := range append(parts, rest) {
		if p != "" {
			kept = append(kept, p)
		}
	}
	return strings.Join(kept, ", ")
}

// printPods prints for each workload how many Pods are new, replaced, removed and kept, which nodes new ones go to, and
// why some fit nowhere.
func printPods(w io.Writer, pods plan.PodReport) error {
	var rows [][]cell
	var stuck []string
	for _, wl := range pods.Workloads {
		name := fmt.Sprintf("%s %s/%s", wl.Kind, wl.Namespace, wl.Name)
		parts := []string{
			count(wl.Created, "new"),
			count(wl.Replaced, "replaced"),
			count(wl.Deleted, "removed"),
		}
		rows = append(rows, plain(name, joinCounts(parts, count(wl.Kept, "kept")), destination(&wl)))
		for _, u := range wl.Unschedulable {
			stuck = append(stuck, fmt.Sprintf("%s: %s nowhere: %s", name, fits(u.Pods), oneLine(u.Reason)))
		}
	}
	if err := writeGrid(w, "  ", rows); err != nil {
		return err
	}
	for _, p := range pods.Preempted {
		const text = "%s %s/%s pushes Pod %s/%s off node %s"
		stuck = append(stuck, fmt.Sprintf(text, p.By.Kind, p.By.Namespace, p.By.Name, p.Namespace, p.Pod, p.Node))
	}
	for _, service := range pods.Deserted {
		stuck = append(stuck, "Service "+service+" loses its last Pod: nobody would answer")
	}
	for _, text := range stuck {
		fmt.Fprintf(w, "  %s %s\n", paint(w, red, "!"), text)
	}
	if pods.Unfinished != "" {
		fmt.Fprintf(w, "  %s %s\n", paint(w, yellow, "!"), oneLine(pods.Unfinished))
	}
	return nil
}

func fits(n int) string {
	if n == 1 {
		return "1 Pod fits"
	}
	return fmt.Sprintf("%d Pods fit", n)
}

// destination says where a workload's new Pods go.
func destination(w *plan.Workload) string {
	return joinCounts([]string{nodesShare(w.Nodes)}, count(w.Gated, "held by scheduling gates"))
}

func nodesShare(nodes []plan.NodeShare) string {
	var parts []string
	for _, n := range nodes {
		parts = append(parts, fmt.Sprintf("%s ×%d", n.Node, n.Pods))
	}
	if len(parts) == 0 {
		return ""
	}
	return "on " + strings.Join(parts, ", ")
}
