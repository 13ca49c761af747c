package review

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

// Review is the result of reviewing a pull request.
type Review struct {
	Cluster string // the cluster's name
	Branch  string
	Base    string // the commit of the branch that the pull request was merged with
	Head    string // the newest commit of the pull request

	Report     plan.Report
	Conflicts  []merge.Conflict // if there are any, nothing was planned
	SkipReason string           // why planning was skipped, or ""; never contains untrusted text
	// Trailers are the lines of the newest commit's message that affect the report. The merge commit must repeat them.
	Trailers []string
	// Mentions are the lines that look like trailers, but are not part of the plan.
	Mentions []Mention
	// Verifies means that the servers have --signers. If they do not trust Head, Untrusted says why.
	Verifies  bool
	Untrusted string
}

// Verdict reports whether a pull request is safe to merge, with a short reason. The reason contains no text from the
// repository or the cluster.
func (r *Review) Verdict() (safe bool, reason string) {
	outageList := outages(&r.Report)
	losses := lostData(&r.Report)
	if n := r.Report.Stopped; n > 0 {
		losses = append(losses, pluralize(n, "undeclared workload")+" "+conjugate(n, "stop"))
	}
	risksData := slices.ContainsFunc(r.Mentions, Mention.affectsData)
	if risksData {
		losses = append(losses, "Unplanned trailers may delete or replace data")
	}
	switch {
	case r.SkipReason != "":
		return false, "Not planned: " + r.SkipReason
	case len(r.Conflicts) > 0:
		return false, "Conflicts with the branch in " + pluralize(len(r.Conflicts), "file")
	case len(r.Report.Problems) > 0:
		return false, "Would be rejected: " + pluralize(len(r.Report.Problems), "problem")
	case r.Report.Held != nil:
		return false, strings.Join(append([]string{heldVerdict(r.Report.Held)}, losses...), ", ")
	case len(outageList) > 0:
		return false, strings.Join(append(losses, outageList...), ", ")
	case r.Report.Empty() && !risksData:
		return true, "Changes nothing"
	}
	parts := losses
	if len(parts) == 0 || len(r.Report.Objects) > 0 {
		parts = append(parts, changeSummary(&r.Report))
	}
	transfers, stuck := transferSummary(r.Report.Transfers, r.Report.Words().Claim)
	if len(r.Report.HostPaths) > 0 {
		transfers = append(transfers, "host paths are not copied")
	}
	return len(losses) == 0 && !stuck, strings.Join(append(parts, transfers...), ", ")
}

// transferSummary counts the claims that get another volume. stuck reports whether one cannot get the data that it asks
// for. A volume that cannot move keeps its data, and its Pods tell whether that is an outage.
func transferSummary(transfers []plan.Transfer, claim string) (parts []string, stuck bool) {
	var moved, replaced, blocked, accepted int
	for i := range transfers {
		switch t := &transfers[i]; {
		case t.Obstacle != "":
			blocked++
			stuck = stuck || t.Type != object.TaskMove
		case t.Type == object.TaskMove:
			moved++
		case t.Type == plan.LossAccepted:
			accepted++
		default:
			replaced++
		}
	}
	if moved > 0 {
		parts = append(parts, pluralize(moved, "volume")+" "+conjugate(moved, "move"))
	}
	if replaced > 0 {
		parts = append(parts, pluralize(replaced, claim)+" "+conjugate(replaced, "get")+" other data")
	}
	if accepted > 0 {
		parts = append(parts, "the data loss of "+pluralize(accepted, claim)+" is accepted")
	}
	if blocked > 0 {
		parts = append(parts, pluralize(blocked, "volume")+" cannot be transferred")
	}
	return parts, stuck
}

func heldVerdict(h *plan.Hold) string {
	text := "Would be held: deletes " + pluralize(h.Deleted, "object")
	if len(h.Protected) > 0 {
		text += fmt.Sprintf(" (%d protected)", len(h.Protected))
	}
	return text
}

// lostData describes how many volumes lose their data because of the commit message. It returns nil if none do.
func lostData(report *plan.Report) []string {
	n := 0
	for i := range report.Volumes {
		if report.Volumes[i].Deleted {
			n++
		}
	}
	switch n {
	case 0:
		return nil
	case 1:
		return []string{"1 volume loses its data"}
	}
	return []string{pluralize(n, "volume") + " lose their data"}
}

// outages lists what would stop working.
func outages(report *plan.Report) (out []string) {
	pods, pod := &report.Pods, report.Words().Pod
	if all := pods.Outages(); len(all) > 0 {
		service, _, _ := strings.Cut(all[0].Title, " ")
		out = append(out, pluralize(len(all), service)+" "+conjugate(len(all), "lose")+" all "+all[0].Noun+"s")
	}
	if n := pods.Unschedulable; n > 0 {
		out = append(out, pluralize(n, "new "+pod)+" "+conjugate(n, "fit")+" on no node")
	}
	if pods.Unfinished != "" {
		out = append(out, "a rollout would never complete")
	}
	return out
}

// changeSummary summarises what happens to Pods, or to objects if no Pod changes.
func changeSummary(report *plan.Report) string {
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
			parts = append(parts, pluralize(part.n, pod)+" "+part.text)
		case part.n > 0:
			parts = append(parts, fmt.Sprintf("%d %s", part.n, part.text))
		}
	}
	for _, m := range pods.Machines {
		parts = append(parts, "pool "+m.Pool+" gets "+pluralize(m.Added, "machine"))
	}
	if len(parts) > 0 {
		return strings.Join(parts, ", ")
	}
	n := len(report.Objects)
	return pluralize(n, "object") + " " + conjugate(n, "change") + ", no " + pod + " restarts"
}
