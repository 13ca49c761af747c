package checks

import (
	"errors"
	"slices"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Candidate is a valid commit that is about to be applied.
type Candidate struct {
	Repo       Repository
	Hash, Tree string
	Parents    []plumbing.Hash
	Message    string // with only the trailers that are for this cluster
	Desired    []plan.Desired
	Plan       *plan.Plan
}

// Decision says what happens to a Candidate. The zero value applies it.
type Decision struct {
	// IsQueued means that the commit waits. If it has Problems too, it is rejected for now.
	IsQueued bool
	Problems []object.Problem
	Notes    []object.Problem
}

var errNoToken = errors.New("the servers have no --forge-token")

// Admit decides whether a commit may be applied now, and otherwise queues it. The commit's own settings count, so that
// it can correct the name of a check. open is nil if the servers have no token.
func Admit(tx *state.Txn, open Opener, c Candidate, now time.Time) Decision {
	i := slices.IndexFunc(c.Desired, func(d plan.Desired) bool {
		cluster, ok := d.Object.(*object.Cluster)
		return ok && len(cluster.Spec.Checks) > 0
	})
	if i < 0 {
		return Decision{}
	}
	settings := &c.Desired[i]
	spec := &settings.Object.(*object.Cluster).Spec
	forge := ptr.Deref(spec.Forge, object.ForgeSpec{})
	var unusable []object.Problem
	if _, err := open.lister(c.Repo, forge); err != nil {
		unusable = problemAt(settings, object.CodeUnsupportedField, "cannot take effect: "+err.Error())
	}
	if why := c.exemption(tx); why != "" {
		note := problemAt(settings, object.CodeSkipped, "were not awaited, because "+why)
		return Decision{Notes: append(unusable, note...)}
	}
	switch queued := tables.StatusOf(tx, c.Repo.Submodule).QueuedCommit(c.Hash); {
	case unusable != nil:
		return Decision{Problems: unusable}
	case queued == nil:
		enqueue(tx, c.Repo.Submodule, object.QueuedCommit{
			Commit:      c.Hash,
			Checks:      spec.Checks,
			HasTrailers: hasTrailers(c.Message),
			Forge:       forge,
			CheckResult: object.CheckResult{State: object.CheckPending, Check: spec.Checks[0]},
			Since:       metav1.NewTime(now.Truncate(time.Second)),
		})
	case queued.State == object.CheckPassed:
		return Decision{}
	case queued.IsRed():
		message := queued.Text() + ": fix it, rerun it, or " + trailer.SkipChecksAdvice
		failure := object.Problem{Code: object.CodeCheckFailed, Subject: queued.Check, Message: message}
		return Decision{IsQueued: true, Problems: []object.Problem{failure}}
	}
	return Decision{IsQueued: true}
}

func (open Opener) lister(repo Repository, forge object.ForgeSpec) (Lister, error) {
	if open == nil {
		return nil, errNoToken
	}
	return open(repo, forge)
}

func problemAt(settings *plan.Desired, code object.ProblemCode, message string) []object.Problem {
	p := object.Problem{Code: code, Message: "spec.checks " + message}
	p.Path, p.Line = settings.Path, settings.Line
	if settings.Position != nil {
		p.Path, p.Line, p.Column = settings.Position("spec.checks")
	}
	return []object.Problem{p}
}

func hasTrailers(message string) bool {
	isTrailer := func(m trailer.Mention) bool { return m.IsTrailer }
	return slices.ContainsFunc(plan.Mentions(message), isTrailer) || len(upgrade.Accepted(message)) > 0
}

// exemption says why a commit does not wait (P16), or returns "".
func (c *Candidate) exemption(r state.Reader) string {
	cluster := tables.Cluster(r)
	switch {
	case cluster == nil || cluster.Status.Revision == "":
		return "this is the first commit that the cluster reads"
	case len(trailer.Values(trailer.SkipChecks, c.Message)) > 0:
		return "the commit message has " + trailer.SkipChecks
	case c.hasFilesOf(r, func(rev *object.Revision) bool { return rev.Status.ActivatedAt != nil }):
		return "these files have been deployed before"
	case c.Plan.Intent().RevertsActive && !c.hasFilesOf(r, (*object.Revision).IsRejectedOrHeld):
		return "the commit reverts the active one"
	case c.followsRedCommit(cluster.Status.Of(c.Repo.Submodule)):
		return "" // a rescue must not bring code along that is known to be broken
	case len(trailer.Values(trailer.RestoreVolume, c.Message)) > 0:
		return "the commit restores a volume"
	case slices.ContainsFunc(c.Plan.Changes, abandonsNode):
		return "the commit abandons a node"
	}
	return ""
}

func (c *Candidate) hasFilesOf(r state.Reader, matches func(*object.Revision) bool) bool {
	for rev := range state.List[*object.Revision](r, "") {
		if rev.Spec.Tree == c.Tree && rev.Spec.Submodule == c.Repo.Submodule && matches(rev) {
			return true
		}
	}
	return false
}

func (c *Candidate) followsRedCommit(status *object.ClusterStatus) bool {
	return slices.ContainsFunc(c.Parents, func(hash plumbing.Hash) bool {
		parent := status.QueuedCommit(hash.String())
		return parent != nil && parent.IsRed()
	})
}

func abandonsNode(change plan.Change) bool {
	isAbandoned := func(obj object.Object) bool {
		node, ok := obj.(*corev1.Node)
		return ok && slices.ContainsFunc(node.Spec.Taints, rescue.IsOutOfService)
	}
	return isAbandoned(change.After) && !isAbandoned(change.Before)
}
