package wait

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
)

// status returns what the cluster knows about the commit's repository.
func (w *waiter) status() *object.ClusterStatus { return w.cluster.Status.Of(w.submodule) }

func (w *waiter) revisionsOf(submodule string) iter.Seq[*object.Revision] {
	return slices.Values(timeline.Of(submodule, slices.Collect(maps.Values(w.revisions))))
}

// findRepository sets w.submodule, as soon as the clone or the cluster shows that the commit is of a followed one.
func (w *waiter) findRepository() (err error) {
	status := &w.cluster.Status
	if w.submodule == "" && len(status.Followed) == 0 {
		return nil
	}
	if w.submodule != "" || w.isFromClone || isLocalHead(w.hash) {
		w.submodule, err = commits.ChooseSubmodule(".", w.submodule, status)
		return err
	}
	var newest int64
	for _, submodule := range status.Submodules() {
		own := status.Of(submodule)
		if own.QueuedCommit(w.hash) != nil || own.Waiting != nil && strings.HasPrefix(own.Waiting.Commit, w.hash) {
			w.submodule = submodule
			return nil
		}
		for _, r := range lookup.RevisionsOfCommit(w.revisionsOf(submodule), w.hash) {
			if r.Spec.Sequence > newest {
				w.submodule, newest = submodule, r.Spec.Sequence
			}
		}
	}
	return nil
}

// isLocalHead reports whether a hash only spells out the HEAD of the local repository, as in a pipeline.
func isLocalHead(hash string) bool {
	head, _ := new(waitOptions).hash()
	return strings.HasPrefix(head, hash)
}

// isStandIn reports whether a submodule's commit came with one of the cluster's repository, whose message r has.
func isStandIn(r *object.Revision) bool {
	return r.Name != object.RevisionName(r.Spec.Submodule, r.Spec.Commit)
}

// titleOf returns a commit's submodule, its hash, and its subject if that is known.
func titleOf(r *object.Revision) string {
	name, subject := strings.TrimSpace(r.Spec.Submodule+" "+display.ShortCommit(r.Spec.Commit)), r.Spec.Subject
	if isStandIn(r) {
		_, local := worktree.LocalCommit(r.Spec.Commit)
		if local == nil {
			return name
		}
		subject, _, _ = strings.Cut(local.Message, "\n")
	}
	return name + " " + output.Quoted(subject)
}

// ignoredTrailers returns the notes on the message of a followed repository's commit.
func ignoredTrailers(r *object.Revision) []object.Problem {
	if r.Spec.Submodule == "" || isStandIn(r) {
		return nil
	}
	isOther := func(note object.Problem) bool { return note.Code != object.CodeNoEffect || note.Path != "" }
	return slices.DeleteFunc(r.Notes(), isOther)
}
