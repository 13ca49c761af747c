package cli

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/object"
)

// How much of each list fits one screen.
const (
	shownProblems = 5
	shownNotReady = 8
)

// statusPrinter prints a Status. After the first error of w it prints nothing more.
type statusPrinter struct {
	w   io.Writer
	now time.Time
	err error
}

func printStatus(w io.Writer, s Status, now time.Time) error {
	p := &statusPrinter{w: w, now: now}
	p.verdict(s)
	p.line("")
	p.grid("", p.summary(s))
	p.problems(s)
	p.held(s.Held)
	p.takenBack(s)
	p.notes(s)
	p.notReady(s.NotReady)
	p.warnings(s.Warnings)
	p.hidden(s)
	return p.err
}

// line prints one line, and never cuts it.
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
	p.line(paint(p.w, bold, fold(text, widthOf(p.w), "  ")))
}

// verdict prints the first line: whether the cluster has converged and, if not, why.
func (p *statusPrinter) verdict(s Status) {
	mark := "✓"
	colour := green
	text := "Converged: what the branch says is what runs"
	if s.hidesCommits() {
		mark, colour, text = s.workloadVerdict()
	} else if !s.Converged {
		mark = "●"
		colour = yellow
		text = "Not converged: " + headline(s)
		if isBad(s) {
			mark, colour = "✗", red
		}
	}
	p.line(paint(p.w, colour, mark) + " " + paint(p.w, bold, fold(text, widthOf(p.w), "  ")))
}

// details matches the part of a Revision's message that is about one Pod of a workload. The submatches are to be kept:
// the reason of a Pod without a workload, and the remarks at the end of the message.
var details = regexp.MustCompile(
	`(?:^(Pod [^ ]+: [^:]+)|: Pod ).*?((?: \((?:no progress|and|not taken back:) [^()]*\))*)$`)

// headline says why the cluster has not converged. It leaves out details about single Pods, which are listed below it.
func headline(s Status) string {
	if len(s.NotReady) == 0 || s.NoQuorum != "" {
		return s.Why
	}
	return details.ReplaceAllString(s.Why, "$1$2")
}

// isBad reports whether waiting is not enough: a person has to act.
func isBad(s Status) bool {
	failed := s.Revision != nil && s.Revision.Phase == object.RevisionFailed
	return failed || s.NoQuorum != "" || s.Repository.Error != "" ||
		s.Rejected != nil || s.Held != nil || s.TakenBack != nil
}

// summary returns the rows with labels, from Branch to Pods.
func (p *statusPrinter) summary(s Status) [][]cell {
	rows := append(p.commits(s), p.servers(s)...)
	if !s.hides("nodes") {
		rows = append(rows, p.label("Nodes", nodesText(s.Nodes)))
	}
	for _, n := range s.Nodes.NotReady {
		rows = append(rows, []cell{{"", ""}, {n.Name + ": " + n.Reason, yellow}})
	}
	for _, paused := range s.Paused {
		rows = append(rows, []cell{{"", ""}, {oneLine(paused), yellow}})
	}
	rows = append(rows, p.label("Pods", podsText(s.Pods)))
	rows = slices.Concat(rows, p.services(s.Services), p.hosts(s.Hosts), p.volumes(s.Volumes))
	return append(rows, p.customResources(s.CustomResources)...)
}

// commits returns the rows about the branch and the commit in force.
func (p *statusPrinter) commits(s Status) [][]cell {
	if s.hidesCommits() {
		return nil
	}
	rows := [][]cell{p.label("Branch", p.branch(s))}
	if s.Repository.Error != "" && s.Repository.Head != "" {
		rows = append(rows, []cell{{"", ""}, {oneLine(s.Repository.Error), red}})
		if s.Repository.ErrorAt != nil {
			rows = append(rows, plain("", "for "+since(s.Repository.ErrorAt, p.now)+"; what runs is left alone"))
		}
	}
	if r := s.Revision; r != nil {
		rows = append(rows, p.label("In force", fmt.Sprintf("%s %s", short(r.Commit), oneLine(r.Subject))))
		rows = append(rows, plain("", p.commitFacts(*r)))
	} else {
		rows = append(rows, p.label("In force", "nothing yet"))
	}
	return rows
}

// servers returns the rows about servers. There are none if the only server works.
func (p *statusPrinter) servers(s Status) (rows [][]cell) {
	text, wrong := serversText(s)
	if len(s.Servers) == 0 || len(s.Servers) == 1 && s.NoQuorum == "" {
		return nil
	}
	rows = append(rows, p.label("Servers", text))
	for _, line := range wrong {
		rows = append(rows, []cell{{"", ""}, {line, yellow}})
	}
	if s.NoQuorum != "" {
		rows = append(rows,
			[]cell{{"", ""}, {s.NoQuorum, red}},
			plain("", "what follows is what "+s.Server+" has, perhaps out of date"),
		)
	}
	return rows
}

func (p *statusPrinter) label(name, value string) []cell {
	return []cell{{name, cyan}, {value, ""}}
}

func (p *statusPrinter) branch(s Status) string {
	r := s.Repository
	if r.URL == "" {
		return "not known yet"
	}
	text := fmt.Sprintf("%s of %s", cmp.Or(r.Branch, "the default branch"), r.URL)
	if r.Path != "" && r.Path != "." {
		text += " below " + r.Path
	}
	if r.Head != "" {
		text += ", at " + short(r.Head)
	}
	return oneLine(text)
}

func (p *statusPrinter) commitFacts(c Commit) string {
	text := fmt.Sprintf("by %s, %s · %s", authorName(c.Author), ago(c.Time.Time, p.now), counts(c))
	switch {
	case c.Phase == object.RevisionConverged && took(c) != "-":
		text += " · converged in " + took(c)
	case c.Activated != nil && c.Phase == object.RevisionActive:
		text += " · active for " + duration.HumanDuration(p.now.Sub(c.Activated.Time))
	case c.Phase == object.RevisionFailed:
		text += " · failed"
	}
	return text
}

func nodesText(n NodeSummary) string {
	if n.Total == 0 {
		return "none has joined yet"
	}
	return fmt.Sprintf("%d of %d ready · CPU %s · memory %s · Pods %d of %d", n.Ready, n.Total,
		useText(n.CPU, cores, " cores"), useText(n.Memory, gibibytes, " GiB"), n.Pods.Requested, n.Pods.Allocatable)
}

// useText returns "1.5 of 8 cores (19%)". format prints an amount in that unit.
func useText(u Use, format func(int64) string, unit string) string {
	text := format(u.Requested) + " of " + format(u.Allocatable) + unit
	if u.Allocatable > 0 {
		text += fmt.Sprintf(" (%.0f%%)", 100*float64(u.Requested)/float64(u.Allocatable)) // rounded as in describe node
	}
	return text
}

func cores(milli int64) string     { return decimal(float64(milli) / 1000) }
func gibibytes(bytes int64) string { return decimal(float64(bytes) / (1 << 30)) }

// decimal formats v to one decimal place, and without it if that is 0.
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
	commit := short(r.Commit) + " " + oneLine(r.Subject)
	p.heading(fmt.Sprintf("Rejected: %s (%s, %s)", commit, authorName(r.Author), ago(r.Time.Time, p.now)))
	left := r.Total
	for i, group := range groupProblems(r.Problems) {
		if i == shownProblems {
			break
		}
		p.line("  " + fold(group.line(), widthOf(p.w), "    "))
		left -= len(group)
	}
	if left > 0 && len(r.Problems) == 0 {
		p.line("  " + fold(hiddenProblems(left), widthOf(p.w), "    "))
	} else if left > 0 {
		p.line(fmt.Sprintf("  … and %d more: `mainstay describe revision %s`", left, r.Name))
	}
}

// notes prints the notes on the branch's head or, if that is not known yet, on the commit in force.
func (p *statusPrinter) notes(s Status) {
	head := cmp.Or(s.Rejected, s.Held, s.TakenBack, s.Revision)
	if head == nil || len(head.Notes) == 0 {
		return
	}
	p.heading("To note")
	for _, n := range head.Notes {
		p.line("  " + fold(problemLine(n), widthOf(p.w), "    "))
	}
}

func (p *statusPrinter) notReady(workloads []Workload) {
	if len(workloads) == 0 {
		return
	}
	p.heading("Not ready")
	var rows [][]cell
	for _, w := range workloads[:min(shownNotReady, len(workloads))] {
		reason := w.Reason
		if w.Pod != "" && w.Pod != w.Name {
			reason = w.Pod + ": " + reason
		}
		rows = append(rows, []cell{
			{w.Namespace, ""},
			{strings.ToLower(w.Kind) + "/" + w.Name, ""},
			{progressText(w), yellow},
			{reason, ""},
		})
	}
	for i, line := range gridLines(p.w, "  ", rows, wrapped) {
		p.line(line)
		for _, logged := range workloads[i].LastWords {
			p.line(paint(p.w, faint, "      │ "+logged))
		}
	}
	if left := len(workloads) - shownNotReady; left > 0 {
		p.line(fmt.Sprintf("  … and %d more", left))
	}
}

// progressText describes what the workload is waiting for. It counts ready Pods until enough are ready, then updated
// Pods until enough are updated, then the old Pods that remain.
func progressText(w Workload) string {
	switch {
	case w.Ready >= w.Desired && w.Updated != nil && *w.Updated < w.Desired:
		return fmt.Sprintf("%d of %d updated", *w.Updated, w.Desired)
	case w.Ready >= w.Desired && w.Old > 0:
		return fmt.Sprintf("%d to replace", w.Old)
	}
	return fmt.Sprintf("%d of %d", w.Ready, w.Desired)
}

func (p *statusPrinter) warnings(events []EventSummary) {
	if len(events) == 0 {
		return
	}
	p.heading("Latest warnings")
	var rows [][]cell
	for _, e := range events {
		when := duration.HumanDuration(p.now.Sub(e.Time.Time))
		if e.Count > 1 {
			when += fmt.Sprintf(" ×%d", e.Count)
		}
		rows = append(rows, plain(when, cmp.Or(e.Namespace, "-"), e.Object, e.Reason+": "+e.Message))
	}
	if p.err == nil {
		p.err = writeList(p.w, "  ", rows) // `mainstay events` does not cut messages
	}
}
