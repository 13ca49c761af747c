package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Followed is the repository of a submodule in spec.follow.
type Followed struct {
	object.FollowedStatus
	Running string `json:"running"`       // the commit in the active revision; "" if the project is missing
	Why     string `json:"why,omitempty"` // why the head of its branch has not converged

	isStuck bool // somebody has to act
	advice  string
}

func followedOf(cluster *object.ClusterStatus, active *object.Revision, revisions []*object.Revision) (all []Followed) {
	for _, status := range cluster.Followed {
		f := Followed{FollowedStatus: status, Running: active.Spec.CommitOf(status.Name)}
		isHead := func(r *object.Revision) bool { return r.Name == object.RevisionName(f.Name, f.Head) }
		switch awaited, i := cluster.Of(f.Name).AwaitedCommit(), slices.IndexFunc(revisions, isHead); {
		case f.Error != "":
			f.Why, f.advice = "the repository cannot be read", f.Error
			f.isStuck = true
		case f.Waiting != nil:
			f.Why = "commit " + display.ShortCommit(f.Waiting.Commit) + " is " + f.Waiting.String()
		case awaited != nil:
			f.Why, f.advice = "commit "+display.ShortCommit(awaited.Commit)+" is waiting for its checks", awaited.Text()
		case i >= 0:
			f.describeHead(revisions[i])
		}
		if f.Running == object.NoCommit {
			f.Running, f.Why = "", cmp.Or(f.Why, "it has no commit yet")
		}
		all = append(all, f)
	}
	return all
}

func (f *Followed) describeHead(head *object.Revision) {
	outcome, cause := "", head.Status.Message
	switch {
	case head.Status.Phase == object.RevisionRejected:
		outcome = "was rejected"
		if problems := head.Status.Problems; len(problems) > 0 {
			cause = problems[0].Text()
		}
	case head.Status.Phase == object.RevisionHeld:
		outcome = "is held"
	case head.Status.RolledBack && !head.RepeatsFailure():
		outcome = "failed and was rolled back"
	case head.Status.Phase == object.RevisionFailed:
		outcome = "has failed"
	case head.Status.Phase == object.RevisionActive:
		f.Why, f.advice = "commit "+display.ShortCommit(f.Head)+" is rolling out", cause
		return
	default:
		return
	}
	commit := display.ShortCommit(f.Head)
	f.Why, f.isStuck = "head commit "+commit+" "+outcome, true
	f.advice = strings.TrimPrefix(cause+"; see `mainstay wait --commit "+commit+"`", "; ")
}

func followedReason(all []Followed) string {
	for _, f := range all {
		if f.Why != "" {
			return output.OneLine(f.Name + ": " + f.Why)
		}
	}
	return ""
}

// followedCells names every repository that has not converged, and the first few of the others.
func followedCells(all []Followed) (cells []output.Cell) {
	omitted := 0
	for i, f := range all {
		if f.Why == "" && i >= shownItems {
			omitted++
			continue
		}
		text := fmt.Sprintf("%s runs %s, from %s of %s", f.Name, display.ShortCommit(f.Running), f.Branch, f.Repo)
		if f.Running == "" {
			text = fmt.Sprintf("%s is missing, and its containers and volumes are left as they are: %s", f.Name, f.Repo)
		}
		cells = append(cells, output.Plain(output.OneLine(text)))
		why := output.OneLine(strings.TrimSuffix(f.Why+": "+f.advice, ": "))
		if f.isStuck {
			cells = append(cells, output.Red.Cell(why))
		} else if why != "" {
			cells = append(cells, output.Yellow.Cell(why))
		}
	}
	if omitted > 0 {
		cells = append(cells, output.Plain(fmt.Sprintf("and %d more", omitted)))
	}
	return cells
}

func (in *statusInput) isMissingProject(namespace string) bool {
	return slices.ContainsFunc(in.revisions, func(r *object.Revision) bool {
		return r.Name == in.cluster.Status.Revision && r.Spec.Pin(namespace).IsMissing()
	})
}
