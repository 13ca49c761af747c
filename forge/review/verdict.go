package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// Review is the result of reviewing a pull request.
type Review struct {
	Cluster string // the cluster's name
	Branch  string
	Base    string // the commit of the branch that the pull request was merged with
	Head    string // the newest commit of the pull request

	Report     effect.Report
	Conflicts  []merge.Conflict // if there are any, nothing was planned
	SkipReason string           // why planning was skipped, or ""; never contains untrusted text
	// Pending is the plan of Base alone, if Base has changes that are not active.
	Pending *effect.Report
	// Blocked means that the merge would be rejected or held for Pending. Report then has only what Head adds.
	Blocked bool
	// Behind means that Head cannot confirm anything, because it lacks Base, which may have deletions of its own.
	Behind bool
	// Confirmations and Trailers are the lines of Head's message that affect the report. The cluster applies
	// Confirmations to the merge. The merge commit must repeat Trailers.
	Confirmations, Trailers []string
	// Mentions are the lines that look like trailers, but are not part of the plan.
	Mentions []Mention
	// Verifies means that the servers have --signers. If they do not trust Head, Untrusted says why.
	Verifies  bool
	Untrusted string
	Signed    bool // a trusted key has signed Head itself

	manifests            map[string]string // the YAML of new objects, by title
	links                *fileLinks        // nil if files are not linked
	baseTree, mergedTree string
	preview              []string // lines of the comment
	// hasChangesAhead means that Head is a merge group, and includes others that the cluster has not processed yet.
	hasChangesAhead bool
}

// Verdict reports whether a pull request is safe to merge, with a short reason in plain text.
func (r *Review) Verdict() (safe bool, reason string) { return r.verdict(display.Printable) }

// verdict is like Verdict. quote formats host names, the only text in it from the repository or the cluster.
func (r *Review) verdict(quote func(string) string) (safe bool, reason string) {
	switch {
	case r.SkipReason != "":
		return false, "Not planned: " + r.SkipReason
	case len(r.Conflicts) > 0:
		return false, "Conflicts with the branch in " + display.Plural(len(r.Conflicts), "file")
	case len(r.Report.Problems) > 0:
		return false, "Would be rejected: " + display.Plural(len(r.Report.Problems), "problem")
	case r.Blocked && len(r.Pending.Problems) > 0:
		return false, "The branch is rejected; this change adds no problem"
	case r.Report.Held != nil:
		parts := slices.Concat([]string{heldVerdict(r.Report.Held)}, r.losses(), releasedVolumes(&r.Report))
		return false, strings.Join(parts, ", ")
	}
	safe, parts := r.effects(quote)
	reason = strings.Join(parts, ", ")
	switch {
	case r.Blocked:
		return false, "The branch is held; this change alone: " + cmp.Or(reason, "changes nothing")
	case reason == "":
		return true, "Changes nothing"
	case r.Pending != nil:
		reason += " (with the branch's pending changes)"
	}
	if rest, ok := strings.CutPrefix(reason, "this "); ok {
		reason = "This " + rest
	}
	return safe, reason
}

// effects lists what a commit that is accepted would do, worst first.
func (r *Review) effects(quote func(string) string) (safe bool, parts []string) {
	report, losses := &r.Report, r.losses()
	removals := append(deletedObjects(report), releasedVolumes(report)...)
	if down := outages(report, quote); len(down) > 0 {
		return false, slices.Concat(losses, down, removals)
	}
	transfers, stuck := transferSummary(report.Transfers, report.Words().Claim)
	if len(report.HostPaths) > 0 {
		transfers = append(transfers, "host paths are not copied")
	}
	parts = slices.Concat(losses, removals)
	if len(report.Objects) > 0 || len(losses) == 0 && !report.Empty() {
		parts = append(parts, changeSummary(report))
	}
	return len(losses) == 0 && !stuck, append(parts, transfers...)
}

// losses lists what commit messages destroy, or may destroy.
func (r *Review) losses() []string {
	losses := lostData(&r.Report)
	if n := r.Report.Stopped; n > 0 {
		losses = append(losses, display.Plural(n, "undeclared workload")+" "+conjugate(n, "stop"))
	}
	if slices.ContainsFunc(r.Mentions, Mention.affectsData) {
		losses = append(losses, "Unplanned trailers may delete or replace data")
	}
	return losses
}

// transferSummary counts the claims that get another volume. stuck reports whether one cannot get the data that it asks
// for. A volume that cannot move keeps its data, and its Pods tell whether that is an outage.
func transferSummary(transfers []effect.Transfer, claim string) (parts []string, stuck bool) {
	var moved, replaced, blocked, accepted int
	for i := range transfers {
		switch t := &transfers[i]; {
		case t.Obstacle != "":
			blocked++
			stuck = stuck || t.Type != object.TaskMove
		case t.Type == object.TaskMove:
			moved++
		case t.Type == effect.LossAccepted:
			accepted++
		default:
			replaced++
		}
	}
	if moved > 0 {
		parts = append(parts, display.Plural(moved, "volume")+" "+conjugate(moved, "move"))
	}
	if replaced > 0 {
		parts = append(parts, display.Plural(replaced, claim)+" "+conjugate(replaced, "get")+" other data")
	}
	if accepted > 0 {
		parts = append(parts, "the data loss of "+display.Plural(accepted, claim)+" is accepted")
	}
	if blocked > 0 {
		parts = append(parts, display.Plural(blocked, "volume")+" cannot be transferred")
	}
	return parts, stuck
}

func heldVerdict(h *plan.Hold) string {
	if len(h.Unscoped) > 0 {
		return "Would be held: a trailer must name its cluster"
	}
	if h.AllowsDeletions() {
		key, _, _ := strings.Cut(h.Confirm, ":")
		return "Would be held: needs the trailer " + key
	}
	text := "Would be held: deletes " + plan.DeletedText(h.Parts, h.Deleted)
	if len(h.Protected) > 0 {
		text += fmt.Sprintf(" (%d protected)", len(h.Protected))
	}
	return text
}

// lostData describes how many volumes lose their data because of the commit message. It returns nil if none do.
func lostData(report *effect.Report) []string {
	n := count(report.Volumes, func(v plan.VolumeChange) bool { return v.Deleted })
	return counted(n, "volume loses its data", "volumes lose their data")
}

func releasedVolumes(report *effect.Report) []string {
	n := count(report.Volumes, func(v plan.VolumeChange) bool { return !v.Deleted })
	return counted(n, "volume is released", "volumes are released")
}

func deletedObjects(report *effect.Report) []string {
	deleted := slices.DeleteFunc(plan.Fold(report.Objects), func(c plan.ObjectChange) bool { return !isDeletion(c) })
	return counted(len(deleted), nounFor(deleted)+" is deleted", nounFor(deleted)+"s are deleted")
}

func isDeletion(c plan.ObjectChange) bool { return c.Action == plan.Delete }

func count[T any](list []T, matches func(T) bool) (n int) {
	for _, element := range list {
		if matches(element) {
			n++
		}
	}
	return n
}

// counted returns a number with its singular or plural text, as a list that is empty for 0.
func counted(n int, singular, plural string) []string {
	switch n {
	case 0:
		return nil
	case 1:
		return []string{"1 " + singular}
	}
	return []string{fmt.Sprintf("%d %s", n, plural)}
}

// hostOutage is like pods.HostOutage, with each host formatted by quote.
func hostOutage(pods *effect.PodReport, quote func(string) string) string {
	var quoted effect.PodReport
	for _, host := range pods.DownHosts {
		quoted.DownHosts = append(quoted.DownHosts, quote(host))
	}
	for _, host := range pods.DegradedHosts {
		quoted.DegradedHosts = append(quoted.DegradedHosts, quote(host))
	}
	return quoted.HostOutage()
}

// outages lists what would stop working. It counts Services only if no host goes down.
func outages(report *effect.Report, quote func(string) string) (out []string) {
	pods, pod := &report.Pods, report.Words().Pod
	if hosts := hostOutage(pods, quote); hosts != "" {
		out = append(out, "this "+hosts)
	} else if all := pods.Outages(); len(all) > 0 {
		service, _, _ := strings.Cut(all[0].Title, " ")
		out = append(out, display.Plural(len(all), service)+" "+conjugate(len(all), "lose")+" all "+all[0].Noun+"s")
	}
	if n := pods.Unschedulable; n > 0 {
		out = append(out, display.Plural(n, "new "+pod)+" "+conjugate(n, "fit")+" on no node")
	}
	if pods.Unfinished != "" {
		out = append(out, "a rollout would never complete")
	}
	return out
}

// changeSummary summarises what happens to Pods, or to the objects that remain if no Pod changes.
func changeSummary(report *effect.Report) string {
	pods, pod := report.Pods, report.Words().Pod
	var parts []string
	for _, part := range []struct {
		n    int
		text string
	}{
		{pods.Replaced, conjugate(pods.Replaced, "restart")},
		{pods.Created, conjugate(pods.Created, "start")},
		{pods.Deleted, conjugate(pods.Deleted, "stop")},
		{len(pods.Preempted), conjugate(len(pods.Preempted), "get") + " preempted"},
	} {
		switch {
		case part.n > 0 && len(parts) == 0:
			parts = append(parts, display.Plural(part.n, pod)+" "+part.text)
		case part.n > 0:
			parts = append(parts, fmt.Sprintf("%d %s", part.n, part.text))
		}
	}
	for _, m := range pods.Machines {
		parts = append(parts, "pool "+m.Pool+" gets "+display.Plural(m.Added, "machine"))
	}
	if len(parts) > 0 {
		return strings.Join(parts, ", ")
	}
	changed := slices.DeleteFunc(plan.Fold(report.Objects), isDeletion)
	if n := len(changed); n > 0 {
		parts = append(parts, display.Plural(n, nounFor(changed))+" "+conjugate(n, "change"))
	}
	return strings.Join(append(parts, "no "+pod+" restarts"), ", ")
}
