package cli

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
)

// The number of items of each list that fit on one screen.
const (
	shownItems    = 5
	shownNotReady = 8
	shownVolumes  = 3
)

// statusPrinter prints a Status. It stops printing after the first write error.
type statusPrinter struct {
	w   io.Writer
	now time.Time
	err error

	findings []health.Finding // those that have been printed
	find     composeview.Finder
}

func printStatus(w io.Writer, s Status, now time.Time) error {
	p := &statusPrinter{w: w, now: now, find: s.find}
	p.health(s)
	p.printHeadline(s)
	s = p.withoutRepeats(s)
	p.line("")
	p.grid("", p.summary(s))
	p.problems(s)
	p.heldCommit(s.Held)
	p.rolledBack(s)
	p.notes(s)
	p.notReady(s.NotReady)
	p.warnings(s.Warnings)
	p.hidden(s)
	return p.err
}

// line prints one line, and never truncates it.
func (p *statusPrinter) line(text string) {
	if p.err == nil {
		_, p.err = fmt.Fprintln(p.w, text)
	}
}

func (p *statusPrinter) grid(indent string, rows [][]cell) {
	if p.err == nil && len(rows) > 0 {
		p.err = writeGrid(p.w, indent, rows)
	}
}

func (p *statusPrinter) heading(text string) {
	p.line("")
	p.line(bold.paint(p.w, wrapIndented(text, widthOf(p.w), "  ")))
}

// printHeadline prints whether the cluster has converged and, if it has not, the reason.
func (p *statusPrinter) printHeadline(s Status) {
	mark, colour, text := "✓", green, "Converged: the cluster is in sync with the branch"
	switch {
	case s.hidesCommits():
		mark, colour, text = s.workloadHeadline()
	case s.Converged && s.forbidsGreen():
		mark, colour, text = "●", yellow, "In sync with the branch, but not healthy"
	case !s.Converged && needsAttention(s):
		mark, colour, text = "✗", red, "Not converged"+p.why(s)
	case !s.Converged:
		mark, colour, text = "●", yellow, "Not converged"+p.why(s)
	}
	p.line(colour.paint(p.w, mark) + " " + bold.paint(p.w, wrapIndented(text, widthOf(p.w), "  ")))
}

// why returns ": " and the reason why the cluster has not converged, without what other lines say.
func (p *statusPrinter) why(s Status) string {
	switch {
	case s.NoQuorum != "" || s.Repository.Error != "" || s.Revision != nil && s.Revision.Phase == object.RevisionFailed:
	case s.Repository.Waiting != nil:
	case slices.ContainsFunc(p.findings, isAboutCommit):
		return ""
	case s.isRollingOut() && len(s.NotReady) > 0:
		waiting := plural(len(s.NotReady), "workload") + " not ready"
		return ": " + shortCommit(s.Revision.Commit) + " is rolling out, " + waiting
	}
	return ": " + s.Why
}

// isRollingOut reports whether the head of the branch is active, and only its workloads keep it from converging.
func (s Status) isRollingOut() bool {
	return s.Revision != nil && s.Revision.Phase == object.RevisionActive && s.Revision.Commit == s.Repository.Head &&
		len(s.Paused) == 0
}

// needsAttention reports whether the cluster has a problem that requires user action.
func needsAttention(s Status) bool {
	failed := s.Revision != nil && s.Revision.Phase == object.RevisionFailed
	return failed || s.NoQuorum != "" || s.Repository.Error != "" ||
		s.Rejected != nil || s.Held != nil || s.RolledBack != nil || len(s.Secrets) > 0
}

// summary returns the rows with labels.
func (p *statusPrinter) summary(s Status) [][]cell {
	return slices.Concat(
		p.commits(s),
		labeled("Unlocked", unlockedCells(s.Repository.Unlocked)...),
		labeled("Servers", serverCells(s)...),
		nodeRows(s),
		labeled("Pods", plain(podsText(s.Pods))),
		labeled("Projects", projectCells(s.Projects)...),
		labeled("Services", p.services(s.Services)...),
		labeled("Hosts", p.hosts(s.Hosts)...),
		labeled("Volumes", volumeCells(s.Volumes)...),
		labeled("Backups", p.backups(s.Backups)...),
		labeled("Transfers", p.transfers(s.Transfers)...),
		labeled("Secrets", secretCells(s.Secrets)...),
		labeled("Custom", customResourceCells(s.CustomResources)...),
	)
}

func nodeRows(s Status) [][]cell {
	var issues []cell
	for _, n := range s.Nodes.NotReady {
		issues = append(issues, yellow.cell(n.Name+": "+n.Reason))
	}
	for _, paused := range s.Paused {
		issues = append(issues, yellow.cell(oneLine(paused)))
	}
	if s.hides("nodes") {
		return labeled("", issues...)
	}
	return labeled("Nodes", slices.Insert(issues, 0, plain(nodesText(s.Nodes)))...)
}

// unlockedCells names the inputs that a rebuild would have to fetch.
func unlockedCells(inputs []string) []cell {
	if len(inputs) == 0 {
		return nil
	}
	return plainCells(oneLine(object.FirstFew(inputs)), "a rebuild would have to fetch them: run `mainstay lock`")
}

// commits returns the rows about the branch and the active commit.
func (p *statusPrinter) commits(s Status) [][]cell {
	if s.hidesCommits() {
		return nil
	}
	return append(labeled("Branch", p.branch(s.Repository)...), labeled("Active", p.activeCommit(s.Revision)...)...)
}

func (p *statusPrinter) activeCommit(c *Commit) []cell {
	if c == nil {
		return plainCells("none yet")
	}
	cells := plainCells(shortCommit(c.Commit)+" "+oneLine(c.Subject), p.commitDetails(*c))
	if c.Requested != nil {
		cells = append(cells, red.cell("it "+oneLine(c.Requested.String())))
	}
	const violated = "it stays active, but the next commit must fix its policy violations"
	return slices.Concat(cells, noteCells(violated, c.Violations), noteCells(upgrade.Advice, c.Deferred))
}

// noteCells returns a heading and the first few notes, or nothing if there are no notes.
func noteCells(heading string, notes []object.Problem) []cell {
	if len(notes) == 0 {
		return nil
	}
	cells := []cell{yellow.cell(heading)}
	for _, p := range notes[:min(len(notes), shownItems)] {
		cells = append(cells, plain(p.Text()))
	}
	if len(notes) > shownItems {
		cells = append(cells, plain("and more; `mainstay plan` lists them all"))
	}
	return cells
}

func (p *statusPrinter) branch(r Repository) []cell {
	cells := plainCells(branchText(r))
	if r.Warning != "" {
		cells = append(cells, yellow.cell(oneLine(r.Warning)))
	}
	if r.Error == "" || r.Head == "" {
		return cells
	}
	cells = append(cells, red.cell(oneLine(r.Error)))
	if r.ErrorAt != nil {
		cells = append(cells, plain("failing for "+ageText(r.ErrorAt, p.now)+"; running workloads are not affected"))
	}
	return cells
}

func branchText(r Repository) string {
	if r.URL == "" {
		return "unknown"
	}
	text := fmt.Sprintf("%s of %s", cmp.Or(r.Branch, "the default branch"), r.URL)
	if r.Path != "" && r.Path != "." {
		text += ", path " + r.Path
	}
	if r.Head != "" {
		text += ", at " + shortCommit(r.Head)
	}
	return oneLine(text)
}

func (p *statusPrinter) commitDetails(c Commit) string {
	text := fmt.Sprintf("by %s, %s · %s", authorName(c.Author), ago(c.Time.Time, p.now), commitCounts(c))
	switch {
	case c.Phase == object.RevisionConverged && rolloutDuration(c) != "-":
		text += " · converged in " + rolloutDuration(c)
	case c.Activated != nil && c.Phase == object.RevisionActive:
		text += " · active for " + duration.HumanDuration(p.now.Sub(c.Activated.Time))
	case c.Phase == object.RevisionFailed:
		text += " · failed"
	}
	return text
}

func nodesText(n NodeSummary) string {
	if n.Total == 0 {
		return "none joined yet"
	}
	return fmt.Sprintf("%d of %d ready · CPU %s · memory %s · Pods %d of %d", n.Ready, n.Total,
		usageText(n.CPU, cores, " cores"), usageText(n.Memory, gibibytes, " GiB"), n.Pods.Requested, n.Pods.Allocatable)
}

// usageText returns "1.5 of 8 cores (19%)". format prints an amount in that unit.
func usageText(u ResourceUsage, format func(int64) string, unit string) string {
	text := format(u.Requested) + " of " + format(u.Allocatable) + unit
	if u.Allocatable > 0 {
		text += fmt.Sprintf(" (%.0f%%)", 100*float64(u.Requested)/float64(u.Allocatable)) // rounded as in describe node
	}
	return text
}

func cores(milli int64) string     { return decimal(float64(milli) / 1000) }
func gibibytes(bytes int64) string { return decimal(float64(bytes) / (1 << 30)) }

// decimal formats v to one decimal place, and drops a trailing ".0".
func decimal(v float64) string { return strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0") }

func podsText(s PodSummary) string {
	if len(s.Phases) == 0 {
		return "none"
	}
	order := []string{ // any other phase comes after these
		string(corev1.PodRunning),
		string(corev1.PodPending),
		"Terminating",
		string(corev1.PodSucceeded),
		string(corev1.PodFailed),
	}
	var parts []string
	for _, phase := range slices.Concat(order, slices.Sorted(maps.Keys(s.Phases))) {
		part := fmt.Sprintf("%d %s", s.Phases[phase], phase)
		if s.Phases[phase] > 0 && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return fmt.Sprintf("%d of %d ready · %s", s.Ready, s.Total, strings.Join(parts, ", "))
}

func (p *statusPrinter) problems(s Status) {
	if s.Rejected == nil {
		return
	}
	r := s.Rejected
	p.commitHeading("Rejected", r)
	remaining := r.ProblemCount
	for i, group := range groupProblems(r.Problems) {
		if i == shownItems {
			break
		}
		p.line("  " + wrapIndented(group.line(), widthOf(p.w), "    "))
		remaining -= len(group)
	}
	if remaining > 0 && len(r.Problems) == 0 {
		p.line("  " + wrapIndented(hiddenProblems(remaining), widthOf(p.w), "    "))
	} else if remaining > 0 {
		p.line(fmt.Sprintf("  … and %d more: `mainstay describe revision %s`", remaining, r.Name))
	}
}

// notes prints the notes on the branch's head commit. If the head has no Revision yet, it prints the notes on the
// active commit.
func (p *statusPrinter) notes(s Status) {
	head := cmp.Or(s.Rejected, s.Held, s.RolledBack, s.Revision)
	if head == nil || len(head.Notes) == 0 {
		return
	}
	p.heading("Notes")
	for _, n := range head.Notes {
		p.line("  " + wrapIndented(n.Text(), widthOf(p.w), "    "))
	}
}

func (p *statusPrinter) warnings(events []EventSummary) {
	if len(events) == 0 {
		return
	}
	p.heading("Recent warnings")
	var rows [][]cell
	for _, e := range events {
		age := duration.HumanDuration(p.now.Sub(e.Time.Time))
		if e.Count > 1 {
			age += fmt.Sprintf(" ×%d", e.Count)
		}
		rows = append(rows, plainCells(age, cmp.Or(e.Namespace, "-"), e.Object, e.Reason+": "+e.Message))
	}
	if p.err == nil {
		p.err = writeList(p.w, "  ", rows) // `mainstay events` shows the full messages
	}
}

// cellsOf describes the first items of a list, and counts the others. command lists them all; it may be "".
func cellsOf[T any](items []T, limit int, command string, describe func(T) cell) (cells []cell) {
	for _, item := range items[:min(len(items), limit)] {
		cells = append(cells, describe(item))
	}
	if len(items) <= limit {
		return cells
	}
	more := fmt.Sprintf("… and %d more", len(items)-limit)
	if command != "" {
		more += ": `" + command + "`"
	}
	return append(cells, plain(more))
}

// preferring returns the items for which isFirst is true, and then the others.
func preferring[T any](items []T, isFirst func(T) bool) []T {
	return append(without(items, func(item T) bool { return !isFirst(item) }), without(items, isFirst)...)
}

// without is like slices.DeleteFunc, but does not modify items.
func without[T any](items []T, omit func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), omit)
}

// commitHeading begins the section about a commit that the cluster does not run.
func (p *statusPrinter) commitHeading(outcome string, c *Commit) {
	commit := shortCommit(c.Commit) + " " + oneLine(c.Subject)
	p.heading(fmt.Sprintf("%s: %s (%s, %s)", outcome, commit, authorName(c.Author), ago(c.Time.Time, p.now)))
}
