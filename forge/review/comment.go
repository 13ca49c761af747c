package review

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// CommentLimits describes the limits of a forge's comments.
type CommentLimits struct {
	MaxBytes        int  // in bytes
	SupportsDetails bool // <details> works
}

// Comment returns the review as Markdown, most important points first. The same review always gives the same text. Text
// from the repository or the cluster is escaped, so it is never interpreted as markup.
func (r *Review) Comment(limits CommentLimits) string {
	b := &commentBuilder{supportsDetails: limits.SupportsDetails, overflowBudget: limits.MaxBytes / 3}
	safe, reason := r.verdict(codeSpan)
	icon := "✅"
	if !safe {
		icon = "❌"
	}
	b.line("### " + icon + " " + reason)
	claims := r.Report.Words().Claim + "s"
	b.list("⚠️ DELETES THE DATA of these "+claims+"; a revert does not restore it", codeItems(r.Report.DeletedData()))
	r.writeMentions(b)
	b.lines = append(b.lines, r.preview...)
	b.list("Conflicts to resolve", bullets(r.Conflicts, conflictText))
	b.list("Problems to fix", bullets(r.Report.Problems, r.problemText))
	r.writeBranch(b)
	r.writeHold(b)
	r.writeTopics(b)
	r.writeJobReruns(b)
	b.list("Built images", bullets(r.Report.Images, imageText))
	r.writePods(b)
	r.writeTrailers(b)
	r.writeSignature(b)
	b.list("Images not yet pulled on any node", codeItems(r.Report.UnpulledImages))
	r.writeObjectChanges(b)
	notes := bullets(r.Report.Notes, r.problemText)
	b.details(display.Plural(len(notes), "note"), notes)
	notice := "**Comment truncated.** Run `mainstay plan " + object.ShortHash(r.Head) + "` to see the full plan."
	return b.render(limits.MaxBytes, notice, r.footer())
}

func (r *Review) footer() string {
	return fmt.Sprintf("Cluster %s: plan of %s merged with %s at %s.",
		codeSpan(r.Cluster), codeSpan(object.ShortHash(r.Head)), codeSpan(r.Branch), codeSpan(object.ShortHash(r.Base)))
}

// writeHold explains why the cluster would hold the change, and how to confirm it.
func (r *Review) writeHold(b *commentBuilder) {
	h := r.Report.Held
	if h == nil {
		return
	}
	items := []string{"- " + messageSpan(h.Reason())}
	if r.Behind {
		items = append(items, "- first rebase onto "+codeSpan(r.Branch)+", or merge it")
	}
	for _, line := range h.Trailers() {
		items = append(items, "- to confirm, end the last commit's message with a blank line and "+messageSpan(line))
	}
	b.list("Held until confirmed", items)
}

func (r *Review) writeTopics(b *commentBuilder) {
	link := func(place object.Problem) string { return r.links.declared(place.Path, place.Line, 0) }
	for _, topic := range r.Report.Topics() {
		if slices.ContainsFunc(topic.Items, func(i effect.Item) bool { return i.IsWarning }) {
			topic.Title = "⚠️ " + topic.Title
		}
		b.list(topic.Title, bullets(topic.Items, func(i effect.Item) string { return i.Text(messageSpan, link) }))
		b.list(topic.Advice, bullets(topic.Lines, messageSpan))
	}
}

// writePods lists which Pods restart, and where new ones go.
func (r *Review) writePods(b *commentBuilder) {
	pods := &r.Report.Pods
	var items []string
	for i := range pods.Workloads {
		w := &pods.Workloads[i]
		items = append(items, "- "+titleSpan(w.Title())+": "+podChanges(w)+placement(w))
	}
	words := r.Report.Words()
	b.list(words.Pods, items)
	if len(items) > 0 {
		b.line("")
		b.line(fmt.Sprintf("%s %s running.", display.Plural(pods.Kept, words.Pod), conjugate(pods.Kept, "keep")))
	}
}

// podChanges describes what happens to a workload's Pods.
func podChanges(w *effect.Workload) string {
	var parts []string
	for _, part := range []struct {
		n    int
		verb string
		rest string
	}{
		{w.Replaced, "restart", ""},
		{w.Created, "start", ""},
		{w.Deleted, "stop", ""},
		{w.Kept, "keep", " running"},
	} {
		if part.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s%s", part.n, conjugate(part.n, part.verb), part.rest))
		}
	}
	return strings.Join(parts, ", ")
}

// maxListedNodes is how many nodes are named for one workload.
const maxListedNodes = 5

func placement(w *effect.Workload) string {
	var nodes []string
	for _, n := range w.Nodes[:min(len(w.Nodes), maxListedNodes)] {
		text := codeSpan(n.Node)
		if n.Pods > 1 {
			text += fmt.Sprintf(" (%d)", n.Pods)
		}
		nodes = append(nodes, text)
	}
	if more := len(w.Nodes) - maxListedNodes; more > 0 {
		nodes = append(nodes, display.Plural(more, "more node"))
	}
	if n := unschedulablePods(w); n > 0 {
		nodes = append(nodes, fmt.Sprintf("unschedulable (%d)", n))
	}
	if w.Gated > 0 {
		nodes = append(nodes, fmt.Sprintf("held by scheduling gates (%d)", w.Gated))
	}
	if w.Waits != "" {
		nodes = append(nodes, messageSpan(w.Waits))
	}
	if w.Gap != nil {
		nodes = append(nodes, "stops first: "+messageSpan(w.Gap.String()))
	}
	if len(nodes) == 0 {
		return ""
	}
	return " → " + strings.Join(nodes, ", ")
}

func unschedulablePods(w *effect.Workload) (n int) {
	for _, u := range w.Unschedulable {
		n += u.Pods
	}
	return n
}

func conflictText(c merge.Conflict) string { return codeSpan(c.Path) + ": " + c.Reason }

func codeItems(names []string) []string { return bullets(names, codeSpan) }
