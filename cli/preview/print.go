package preview

import (
	"cmp"
	"fmt"
	"io"

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// Print prints what a commit would do, or the problems that would cause it to be rejected.
func Print(w io.Writer, r *effect.Report) error {
	switch {
	case len(r.Problems) > 0:
		output.PrintProblems(w, r.Problems, len(r.Problems))
		return nil
	case r.Empty() && r.Counts.NotCompared > 0:
		fmt.Fprintf(w, "%s unchanged%s.\n", untouchedText(r), movedText(r.Counts))
		printUnknownSecrets(w, r.Counts.NotCompared)
		printTopics(w, r)
		return nil
	case r.Empty():
		untouched := untouchedText(r) + " unchanged" + movedText(r.Counts)
		_, err := fmt.Fprintf(w, "%s No changes: %s.\n", output.Green.Paint(w, "✓"), untouched)
		printTopics(w, r)
		return err
	}
	if err := printImages(w, r.Images); err != nil {
		return err
	}
	changes := plan.Fold(r.Objects)
	rowsOf := func(i int) [][]output.Cell { return commits.FieldRows(changes[i].Fields) }
	if err := commits.PrintChanges(w, changes, rowsOf); err != nil {
		return err
	}
	var rows [][]output.Cell
	for _, c := range r.Charts {
		chart := output.OneLine(c.Namespace + "/" + c.Release + ": " + c.String())
		rows = append(rows, output.Labeled("Chart", output.Plain(chart))...)
	}
	rows = append(rows, countRows(r)...)
	rows = append(rows, output.Labeled(r.Words().Pods, output.Plain(podCounts(r.Pods)))...)
	if err := output.WriteGrid(w, "", rows); err != nil {
		return err
	}
	if err := printPods(w, r.Pods); err != nil {
		return err
	}
	printGaps(w, r.Pods.Workloads)
	printMachines(w, &r.Pods)
	if r.Counts.NotCompared > 0 {
		fmt.Fprintln(w)
		printUnknownSecrets(w, r.Counts.NotCompared)
	}
	printTopics(w, r)
	printRequestedDeletions(w, r)
	if r.Held == nil {
		return nil
	}
	_, err := fmt.Fprintf(w, "\n%s The commit would be held: %s.\n", output.Red.Paint(w, "✗"),
		output.OneLine(r.Held.Reason()))
	return cmp.Or(err, commits.PrintConfirm(w, r.Held.Confirm))
}

// printImages prints the built images that a commit introduces, and the files that cause them.
func printImages(w io.Writer, images []plan.ImageChange) error {
	if len(images) == 0 {
		return nil
	}
	var rows [][]output.Cell
	for _, c := range images {
		rows = append(rows, output.Labeled("Image", output.Plain(output.OneLine(c.Text())))...)
	}
	defer fmt.Fprintln(w)
	return output.WriteGrid(w, "", rows)
}

func printTopics(w io.Writer, r *effect.Report) {
	for _, topic := range r.Topics() {
		if len(topic.Items) > 0 {
			fmt.Fprintf(w, "\n%s\n", output.Cyan.Paint(w, topic.Title))
		}
		for _, item := range topic.Items {
			mark := output.Yellow.Paint(w, "~")
			if item.IsWarning {
				mark = output.Red.Paint(w, "!")
			}
			fmt.Fprintf(w, "  %s %s\n", mark, item)
		}
		if len(topic.Lines) > 0 {
			fmt.Fprintf(w, "\n%s:\n\n", topic.Advice)
		}
		for _, line := range topic.Lines {
			fmt.Fprintln(w, output.OneLine(line))
		}
	}
}

func untouchedText(r *effect.Report) string {
	return cmp.Or(wording.Untouched(r.Parts()), display.Plural(r.Counts.Untouched, "object"))
}

func countRows(r *effect.Report) [][]output.Cell {
	if parts := r.Parts(); parts != nil {
		text := wording.Summary(parts, wording.Planned) + notComparedText(r.Counts)
		return output.Labeled("Changes", output.Plain(text))
	}
	return output.Labeled("Objects", output.Plain(objectCounts(r.Counts)))
}

func objectCounts(c plan.Counts) string {
	return output.JoinCounts(
		output.CountText(c.Created, "to create"),
		output.CountText(c.Changed, "to change"),
		output.CountText(c.Replaced, "to replace"),
		output.CountText(c.Deleted, "to delete"),
		fmt.Sprintf("%d unchanged%s", c.Untouched, movedText(c)+notComparedText(c)),
	)
}

func notComparedText(c plan.Counts) string {
	if c.NotCompared == 0 {
		return ""
	}
	return fmt.Sprintf("; %s not compared", display.Plural(c.NotCompared, "Secret"))
}

func movedText(c plan.Counts) string {
	if c.Moved == 0 {
		return ""
	}
	return fmt.Sprintf(", %d of them moved in the repository", c.Moved)
}

func podCounts(p effect.PodReport) string {
	text := output.JoinCounts(changedPods(p.Created, p.Replaced, p.Deleted), fmt.Sprintf("%d kept", p.Kept))
	if p.Unschedulable > 0 {
		text += fmt.Sprintf("; %d would be unschedulable", p.Unschedulable)
	}
	if len(p.Preempted) > 0 {
		text += fmt.Sprintf("; %d would be preempted", len(p.Preempted))
	}
	return text
}

// printPods prints for each workload how many Pods are new, replaced, removed and kept, and where new Pods would be
// scheduled.
func printPods(w io.Writer, pods effect.PodReport) error {
	var rows [][]output.Cell
	for _, wl := range pods.Workloads {
		counts := output.JoinCounts(changedPods(wl.Created, wl.Replaced, wl.Deleted), output.CountText(wl.Kept, "kept"))
		rows = append(rows, output.PlainCells(wl.Title(), counts, placementText(&wl)))
	}
	return output.WriteGrid(w, "  ", rows)
}

// printGaps says what clients notice of the workloads that stop before they start again.
func printGaps(w io.Writer, workloads []effect.Workload) {
	for _, wl := range workloads {
		if wl.Gap == nil {
			continue
		}
		mark := output.Yellow.Paint(w, "!")
		if wl.Gap.IsHidden() {
			mark = " "
		}
		fmt.Fprintf(w, "  %s %s stops first: %s\n", mark, wl.Title(), output.OneLine(wl.Gap.String()))
	}
}

func changedPods(created, replaced, deleted int) string {
	return output.JoinCounts(output.CountText(created, "new"), output.CountText(replaced, "replaced"),
		output.CountText(deleted, "removed"))
}

// placementText says where a workload's new Pods would be scheduled.
func placementText(w *effect.Workload) string {
	var parts []string
	for _, n := range w.Nodes {
		parts = append(parts, fmt.Sprintf("%s ×%d", n.Node, n.Pods))
	}
	if len(parts) > 0 {
		parts[0] = "on " + parts[0]
	}
	return output.JoinCounts(append(parts, output.CountText(w.Gated, "held by scheduling gates"),
		output.OneLine(w.Waits))...)
}

// printMachines prints how many machines each node pool would get.
func printMachines(w io.Writer, pods *effect.PodReport) {
	for _, m := range pods.Machines {
		fmt.Fprintf(w, "%s gets %s, and then has %d of at most %d\n",
			output.Cyan.Paint(w, "Pool "+output.OneLine(m.Pool)),
			display.Plural(m.Added, "machine"), m.Total, m.Max)
	}
	if pods.NoNodeProvider {
		const text = "the node pools cannot add machines: start every server with --node-provider"
		fmt.Fprintf(w, "  %s %s\n", output.Yellow.Paint(w, "!"), text)
	}
}
