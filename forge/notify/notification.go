package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Notification describes the current state of a commit.
type Notification struct {
	Cluster        string
	Repo           string           // without credentials
	Revision       *object.Revision // shared; must not be modified
	State          forge.State
	Text           string       // what the commit is waiting for, or how it ended
	Link           string       // of the check that has failed, or ""
	SkippedCommits []string     // earlier commits of the same push; set only in the first notification
	Brought        []object.Pin // the commits of submodules that have converged with it, without a revision
}

// notificationFor returns the current state of a commit. all lists every Revision in the store.
func notificationFor(r state.Reader, rev *object.Revision, all []*object.Revision) Notification {
	if tables.Level(r) < containeroutput.OutputLevel {
		rev = containeroutput.WithoutOldOutput(rev)
	}
	n := Notification{Revision: rev}
	if cluster := tables.Cluster(r); cluster != nil {
		n.Cluster = cluster.Name
		status := cluster.Status.Of(rev.Spec.Submodule)
		n.Repo = status.Repo
		if queued := status.QueuedCommit(rev.Spec.Commit); queued != nil {
			n.Link = queued.Link
		}
	}
	switch rev.Status.Phase {
	case object.RevisionConverged:
		n.State = forge.Success
		n.Text = "rollout complete: " + changeSummary(rev)
		if rev.Status.Message != "" {
			n.Text += "; " + rev.Status.Message
		}
	case object.RevisionFailed:
		n.State = forge.Failure
		n.Text = cmp.Or(rev.Status.Message, "rollout failed")
		if rev.Status.RolledBack && !rev.RepeatsFailure() {
			n.Text = fmt.Sprintf("rolled back to %s: %s", timeline.FallbackCommit(rev, slices.Values(all)), n.Text)
		}
	case object.RevisionRejected:
		n.State = forge.Failure
		n.Text = "rejected: " + firstProblem(rev.Status)
	case object.RevisionHeld:
		n.State = forge.Failure
		// The confirmation line comes first, because forges truncate long texts.
		n.Text = fmt.Sprintf("held until a commit message has the line %s: %s", rev.Status.Confirm, rev.Status.Message)
	case object.RevisionSuperseded:
		n.State = forge.Stopped
		n.Text = "superseded by " + successorName(rev, all) + " before the rollout completed"
	default:
		n.State = forge.Pending
		n.Text = cmp.Or(rev.Status.Message, "its workloads are starting")
	}
	if deletions := rev.RequestedDeletions(); deletions != nil {
		n.Text = deletions.String() + "; " + n.Text // first, because forges truncate long texts
	}
	return n
}

// key identifies a notification about a Revision: by its text while the commit is in progress, and by its phase and end
// time afterwards.
func (n Notification) key() string {
	if n.State == forge.Pending {
		return n.Text
	}
	ended := ""
	if at := n.Revision.Status.EndedAt; at != nil {
		ended = at.UTC().Format(time.RFC3339)
	}
	return n.Revision.Status.Phase + " " + ended
}

// reopens reports whether n follows a reported rollout outcome without changing its verdict. lastKey is the key of the
// last notification. A rollback counts as a change.
func (n Notification) reopens(lastKey string) bool {
	switch phase, _, _ := strings.Cut(lastKey, " "); phase {
	case object.RevisionConverged:
		return n.State != forge.Failure
	case object.RevisionFailed:
		return n.State != forge.Success && !n.Revision.Status.RolledBack
	}
	return false
}

func changeSummary(rev *object.Revision) string {
	s := &rev.Status
	var parts []string
	for _, c := range []struct {
		n    int32
		what string
	}{{s.Created, "created"}, {s.Changed, "changed"}, {s.Deleted, "deleted"}} {
		if c.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", c.n, c.what))
		}
	}
	if text := wording.Changes(s.Parts, wording.Done); text != "" {
		return text
	}
	if len(parts) == 0 && rev.RequestedDeletions() != nil {
		return "no other changes"
	}
	if len(parts) == 0 {
		return "no changes"
	}
	return strings.Join(parts, ", ")
}

// firstProblem names the file and line of a rejected commit's first problem.
func firstProblem(s object.RevisionStatus) string {
	if len(s.Problems) == 0 {
		return "invalid manifests"
	}
	prefix := ""
	if n := int(s.ProblemsTotal) - 1; n > 0 {
		prefix = fmt.Sprintf("%d problems, first ", n+1)
	}
	return prefix + s.Problems[0].String()
}

func successorName(rev *object.Revision, all []*object.Revision) string {
	next := object.Successor(rev, slices.Values(all))
	if next == nil {
		return "a newer commit"
	}
	return nameInRepository(next)
}

// sortedRevisions returns all Revisions in the order in which the cluster saw them.
func sortedRevisions(r state.Reader) []*object.Revision {
	return slices.SortedFunc(state.List[*object.Revision](r, ""), func(a, b *object.Revision) int {
		return cmp.Compare(a.Spec.Sequence, b.Spec.Sequence)
	})
}

// nameInRepository returns the name of a revision without its submodule, so that the Git host links it as a commit.
func nameInRepository(rev *object.Revision) string {
	return strings.TrimSuffix(rev.Name, "-"+rev.Spec.Submodule)
}

// broughtBy returns the commits of followed submodules that a converged revision stands for.
func broughtBy(rev *object.Revision, all []*object.Revision) (pins []object.Pin) {
	if rev.Spec.Submodule != "" || rev.Status.Phase != object.RevisionConverged {
		return nil
	}
	isStandIn := func(r *object.Revision) bool { return r.Name == rev.Name }
	for _, pin := range rev.Spec.Pins {
		if slices.ContainsFunc(timeline.Of(pin.Name(), all), isStandIn) {
			pins = append(pins, pin)
		}
	}
	return pins
}
