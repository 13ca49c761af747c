package review

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/plan"
)

// Review is the result of reviewing a pull request.
type Review struct {
	Cluster string // the cluster's name
	Branch  string
	Base    string // the commit of the branch that the pull request was merged with
	Head    string // the newest commit of the pull request

	Report    plan.Report
	Conflicts []merge.Conflict // if there are any, nothing was planned
	Refused   string           // why Mainstay refused to plan it, without untrusted text; "" if it did not refuse
	// Lines are the lines of the newest commit's message that affect the report. The merge commit must repeat them.
	Lines []string
}

// Verdict reports whether a pull request is safe to merge, with a short reason. The reason contains no text from the
// repository or the cluster.
func (r *Review) Verdict() (good bool, why string) {
	harm := harms(&r.Report.Pods)
	switch {
	case r.Refused != "":
		return false, "Not planned: " + r.Refused
	case len(r.Conflicts) > 0:
		return false, "Conflicts with the branch in " + count(len(r.Conflicts), "file")
	case len(r.Report.Problems) > 0:
		return false, "Would be rejected: " + count(len(r.Report.Problems), "problem")
	case r.Report.Held != nil:
		return false, "Would be held: deletes " + count(r.Report.Held.Deleted, "object")
	case len(harm) > 0:
		return false, strings.Join(append(harm, lostData(&r.Report)...), ", ")
	case r.Report.Empty():
		return true, "Changes nothing"
	}
	parts := lostData(&r.Report)
	if len(parts) == 0 || len(r.Report.Objects) > 0 {
		parts = slices.Insert(parts, 0, changes(&r.Report))
	}
	return true, strings.Join(parts, ", ")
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
	return []string{count(n, "volume") + " lose their data"}
}

// harms lists what would stop working.
func harms(pods *plan.PodReport) (out []string) {
	if n := len(pods.Deserted); n > 0 {
		out = append(out, count(n, "Service")+" "+verb(n, "lose")+" all Pods")
	}
	if n := pods.Unschedulable; n > 0 {
		out = append(out, count(n, "new Pod")+" "+verb(n, "fit")+" on no node")
	}
	if pods.Unfinished != "" {
		out = append(out, "a rollout comes to no end")
	}
	return out
}

// changes summarises what happens to Pods, or to objects if no Pod changes.
func changes(report *plan.Report) string {
	pods := report.Pods
	var parts []string
	for _, part := range []struct {
		n    int
		text string
	}{
		{pods.Replaced, verb(pods.Replaced, "restart")},
		{pods.Created, verb(pods.Created, "start")},
		{pods.Deleted, verb(pods.Deleted, "stop")},
		{len(pods.Preempted), verb(len(pods.Preempted), "get") + " preempted"},
	} {
		switch {
		case part.n > 0 && len(parts) == 0:
			parts = append(parts, count(part.n, "Pod")+" "+part.text)
		case part.n > 0:
			parts = append(parts, fmt.Sprintf("%d %s", part.n, part.text))
		}
	}
	if len(parts) > 0 {
		return strings.Join(parts, ", ")
	}
	return count(len(report.Objects), "object") + " " + verb(len(report.Objects), "change") + ", no Pod restarts"
}
