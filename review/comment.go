package review

import (
	"fmt"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/plan"
)

// Room describes the limits of a forge's comments.
type Room struct {
	Longest int  // in bytes
	Folds   bool // <details> works
}

// Comment returns the review as Markdown, most important points first. The same review always gives the same text. Text
// from the repository or the cluster is escaped, so it is never interpreted as markup.
func (r *Review) Comment(room Room) string {
	p := &page{folds: room.Folds}
	good, why := r.Verdict()
	sign := "✅"
	if !good {
		sign = "❌"
	}
	p.line("### " + sign + " " + why)
	r.unplanned(p)
	r.held(p)
	r.broken(p)
	r.reruns(p)
	r.preempted(p)
	r.pods(p)
	r.data(p)
	p.list("Write this into the message of the merge commit; it counts only there", codes(r.Lines))
	p.list("Volumes larger than their disk", codes(oversized(&r.Report)))
	p.list("Disruption budgets that let no Pod be evicted", codes(r.Report.Blocked))
	p.list("Images that no node has yet", codes(r.Report.Unpulled))
	r.objects(p)
	notes := problems(r.Report.Notes)
	p.fold(count(len(notes), "note"), notes)
	pointer := fmt.Sprintf("**The rest is too long for a comment.** `mainstay plan %s` shows all of it.", short(r.Head))
	return p.fit(room.Longest, pointer, r.footer())
}

func short(commit string) string { return commit[:min(len(commit), 12)] }

func (r *Review) footer() string {
	return fmt.Sprintf("Cluster %s: plan of %s merged with %s at %s.",
		code(r.Cluster), code(short(r.Head)), code(r.Branch), code(short(r.Base)))
}

// unplanned says why there is no plan.
func (r *Review) unplanned(p *page) {
	var conflicts []string
	for _, c := range r.Conflicts {
		conflicts = append(conflicts, "- "+code(c.Path)+": "+c.Why)
	}
	p.list("Merge or rebase by hand", conflicts)
	p.list("Correct this", problems(r.Report.Problems))
}

// held explains why the cluster would hold the change, and how to confirm it.
func (r *Review) held(p *page) {
	h := r.Report.Held
	if h == nil {
		return
	}
	p.list("Held until somebody confirms it", []string{
		"- " + codeUpTo(maxMessage, h.Reason()),
		"- to let it pass, write this line into the message of the merge commit: " + code(h.Confirm),
	})
}

// broken lists what stops working.
func (r *Review) broken(p *page) {
	var items []string
	for _, service := range r.Report.Pods.Deserted {
		items = append(items, "- Service "+code(service)+" has no Pods any more")
	}
	for i := range r.Report.Pods.Workloads {
		w := &r.Report.Pods.Workloads[i]
		for _, u := range w.Unschedulable {
			const format = "- %s: %s %s on no node: %s"
			text := fmt.Sprintf(format, workload(w), count(u.Pods, "new Pod"), verb(u.Pods, "fit"),
				codeUpTo(maxMessage, u.Reason))
			items = append(items, text)
		}
		if w.Deleted > 0 && w.Kept+w.Replaced+w.Created == 0 {
			items = append(items, fmt.Sprintf("- %s is gone, with %s", workload(w), count(w.Deleted, "Pod")))
		}
	}
	if why := r.Report.Pods.Unfinished; why != "" {
		items = append(items, "- "+codeUpTo(maxMessage, why))
	}
	p.list("Stops working", items)
}

// preempted lists the Pods that make way for Pods of higher priority.
func (r *Review) preempted(p *page) {
	var items []string
	for _, v := range r.Report.Pods.Preempted {
		by := v.By.Kind + " " + code(v.By.Namespace+"/"+v.By.Name)
		items = append(items, fmt.Sprintf("- %s on %s, for %s", code(v.Namespace+"/"+v.Pod), code(v.Node), by))
	}
	p.list("Pods that are preempted", items)
}

func workload(w *plan.Workload) string { return w.Kind + " " + code(w.Namespace+"/"+w.Name) }

// pods lists which Pods restart, and where new ones go.
func (r *Review) pods(p *page) {
	pods := &r.Report.Pods
	var items []string
	for i := range pods.Workloads {
		w := &pods.Workloads[i]
		if w.Kept+w.Replaced+w.Created == 0 {
			continue // see broken
		}
		items = append(items, "- "+workload(w)+": "+fate(w)+placement(w))
	}
	p.list("Pods", items)
	if len(items) > 0 {
		p.line("")
		p.line(fmt.Sprintf("%s %s on untouched.", count(pods.Kept, "Pod"), verb(pods.Kept, "run")))
	}
}

// fate describes what happens to a workload's Pods.
func fate(w *plan.Workload) string {
	var parts []string
	for _, part := range []struct {
		n    int
		verb string
		rest string
	}{
		{w.Replaced, "restart", ""},
		{w.Created, "start", ""},
		{w.Deleted, "stop", ""},
		{w.Kept, "run", " on"},
	} {
		if part.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s%s", part.n, verb(part.n, part.verb), part.rest))
		}
	}
	return strings.Join(parts, ", ")
}

// shownNodes is how many nodes are named for one workload.
const shownNodes = 5

func placement(w *plan.Workload) string {
	var nodes []string
	for _, n := range w.Nodes[:min(len(w.Nodes), shownNodes)] {
		text := code(n.Node)
		if n.Pods > 1 {
			text += fmt.Sprintf(" (%d)", n.Pods)
		}
		nodes = append(nodes, text)
	}
	if more := len(w.Nodes) - shownNodes; more > 0 {
		nodes = append(nodes, count(more, "more node"))
	}
	nowhere := 0
	for _, u := range w.Unschedulable {
		nowhere += u.Pods
	}
	if nowhere > 0 {
		nodes = append(nodes, fmt.Sprintf("nowhere (%d)", nowhere))
	}
	if w.Gated > 0 {
		nodes = append(nodes, fmt.Sprintf("held by scheduling gates (%d)", w.Gated))
	}
	if len(nodes) == 0 {
		return ""
	}
	return " → " + strings.Join(nodes, ", ")
}

// data lists the volumes that lose their claim.
func (r *Review) data(p *page) {
	var items []string
	for i := range r.Report.Volumes {
		v := &r.Report.Volumes[i]
		place := ""
		if v.Node != "" {
			place = " on " + code(v.Node)
		}
		claim := code(v.Namespace + "/" + v.Claim)
		items = append(items, fmt.Sprintf("- %s (%s%s): %s", claim, code(v.Size), place, kept(v)))
	}
	p.list("Data that is released", items)
}

func kept(v *plan.VolumeChange) string {
	until, err := time.Parse(time.RFC3339, v.KeptUntil)
	switch {
	case v.Deleted && v.UsedBy != "":
		return "**deleted** once Pod " + code(v.UsedBy) + " has stopped"
	case v.Deleted:
		return "**deleted at once**"
	case err != nil:
		return "kept"
	}
	return "kept until " + until.UTC().Format(time.DateOnly)
}

func oversized(report *plan.Report) (claims []string) {
	for _, claim := range report.Oversized {
		claims = append(claims, claim.String())
	}
	return claims
}

func codes(names []string) (items []string) {
	for _, name := range names {
		items = append(items, "- "+code(name))
	}
	return items
}
