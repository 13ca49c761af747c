package review

import (
	"fmt"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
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
	b.list("⚠️ Pending deletions of earlier commits", bullets(r.Report.PendingDeletions, pendingDeletionText))
	r.writeMentions(b)
	b.lines = append(b.lines, r.preview...)
	b.list("Conflicts to resolve", bullets(r.Conflicts, conflictText))
	b.list("Problems to fix", bullets(r.Report.Problems, r.problemText))
	r.writeBranch(b)
	r.writeHold(b)
	b.list("⚠️ New privileges", bullets(r.Report.Privileges(), r.privilegeText))
	r.writeOutages(b)
	b.list("⚠️ Host paths", bullets(r.Report.HostPaths, hostPathsText))
	r.writeJobReruns(b)
	b.list("Preempted Pods", bullets(r.Report.Pods.Preempted, preemptionText))
	b.list("Built images", bullets(r.Report.Images, imageText))
	r.writePods(b)
	b.list("Volumes", bullets(r.Report.Transfers, transferText))
	b.list("To get the present data back, add these lines to a later commit", codeItems(r.Report.UndoLines()))
	b.list("Released volumes", bullets(r.Report.Volumes, releasedVolumeText))
	b.list("If these "+claims+" are renamed, add these lines to the commit message; "+
		"otherwise the new ones start empty", codeItems(r.Report.Renames))
	r.writeTrailers(b)
	r.writeSignature(b)
	b.list("Volumes larger than their disk", bullets(r.Report.Oversized, oversizedText))
	b.list("PodDisruptionBudgets that allow no evictions", codeItems(r.Report.BlockedBudgets))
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

// writeOutages lists what stops working.
func (r *Review) writeOutages(b *commentBuilder) {
	items := codeItems(r.Report.Pods.DownHosts)
	for _, host := range r.Report.Pods.DegradedHosts {
		items = append(items, "- parts of "+codeSpan(host))
	}
	for _, o := range r.Report.Pods.Outages() {
		items = append(items, "- "+titleSpan(o.Title)+" loses all of its "+o.Noun+"s")
	}
	for i := range r.Report.Pods.Workloads {
		w := &r.Report.Pods.Workloads[i]
		for _, u := range w.Unschedulable {
			const format = "- %s: %s %s on no node: %s"
			pods := display.Plural(u.Pods, "new "+w.Noun())
			text := fmt.Sprintf(format, workloadName(w), pods, conjugate(u.Pods, "fit"), messageSpan(u.Reason))
			items = append(items, text)
		}
		if w.Deleted > 0 && w.Kept+w.Replaced+w.Created == 0 {
			items = append(items, "- "+workloadName(w)+" is deleted, with "+display.Plural(w.Deleted, w.Noun()))
		}
	}
	if reason := r.Report.Pods.Unfinished; reason != "" {
		items = append(items, "- "+messageSpan(reason))
	}
	b.list("Stops working", items)
}

func workloadName(w *effect.Workload) string { return titleSpan(w.Title()) }

// writePods lists which Pods restart, and where new ones go.
func (r *Review) writePods(b *commentBuilder) {
	pods := &r.Report.Pods
	var items []string
	for i := range pods.Workloads {
		w := &pods.Workloads[i]
		if w.Kept+w.Replaced+w.Created == 0 {
			continue // see writeOutages
		}
		items = append(items, "- "+workloadName(w)+": "+podChanges(w)+placement(w))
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

func (r *Review) privilegeText(p effect.ObjectPrivilege) string {
	return codeSpan(p.Object) + " in " + r.links.declared(p.Path, p.Line, 0) + ": " + messageSpan(p.Message)
}

func hostPathsText(left effect.LeftHostPaths) string { return messageSpan(left.String()) }

func preemptionText(v effect.Preemption) string {
	by := v.By.Kind + " " + codeSpan(v.By.Namespace+"/"+v.By.Name)
	return fmt.Sprintf("%s on %s, for %s", codeSpan(v.Namespace+"/"+v.Pod), codeSpan(v.Node), by)
}

func transferText(t effect.Transfer) string {
	return codeSpan(t.Name()) + ": " + messageSpan(t.Describe())
}

func oversizedText(claim plan.OversizedClaim) string { return codeSpan(claim.String()) }

func releasedVolumeText(v plan.VolumeChange) string {
	place := ""
	if v.Node != "" {
		place = " on " + codeSpan(v.Node)
	}
	return fmt.Sprintf("%s (%s%s): %s", codeSpan(v.Name()), codeSpan(v.SizeText()), place, volumeRetention(&v))
}

func pendingDeletionText(d plan.PendingDeletion) string {
	return codeSpan(d.Claim) + ": to keep its data, commit the line " + messageSpan(d.Cancel)
}

func volumeRetention(v *plan.VolumeChange) string {
	until, err := time.Parse(time.RFC3339, v.KeptUntil)
	switch {
	case v.Deleted && v.UsedBy != "":
		return "**deleted** once Pod " + codeSpan(v.UsedBy) + " has stopped"
	case v.Deleted:
		return "**deleted immediately**"
	case err != nil:
		return "kept"
	}
	return "kept until " + until.UTC().Format(time.DateOnly)
}

func codeItems(names []string) []string { return bullets(names, codeSpan) }
