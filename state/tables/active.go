package tables

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Each repository has an active revision, and each namespace is in the scope of at most one of these.
// gitsync/DESIGN.md has the reasons.

// LatestRevision returns the revision that was activated last, in any repository. Its spec names the running commit of
// each. The result is empty if no revision is active.
func LatestRevision(r state.Reader) *object.Revision {
	var latest *object.Revision
	if cluster := Cluster(r); cluster != nil {
		latest, _ = state.Get[*object.Revision](r, state.Key{Name: cluster.Status.Revision})
	}
	return cmp.Or(latest, &object.Revision{})
}

// IsMissing reports whether a namespace is that of a missing project. See object.Pin.IsMissing.
func IsMissing(r state.Reader, namespace string) bool {
	return LatestRevision(r).Spec.Pin(namespace).IsMissing()
}

// ActiveRevision returns the revision of a repository's running commit. submodule is "" for the cluster's repository.
// The result is empty if there is none, as for a commit that came with one of the cluster's repository.
func ActiveRevision(r state.Reader, submodule string) *object.Revision {
	latest := LatestRevision(r)
	if latest.Spec.Submodule == submodule {
		return latest
	}
	active, _ := RevisionOf(r, submodule, latest.Spec.CommitOf(submodule))
	return cmp.Or(active, &object.Revision{})
}

// ActiveRevisions returns the active revisions of all repositories, first that of the cluster's.
func ActiveRevisions(r state.Reader) []*object.Revision {
	all := []*object.Revision{ActiveRevision(r, "")}
	for _, pin := range LatestRevision(r).Spec.Pins {
		all = append(all, ActiveRevision(r, pin.Name()))
	}
	return slices.DeleteFunc(all, func(rev *object.Revision) bool { return rev.Name == "" })
}

// RevisionIn returns the active revision that has a namespace in its scope. If a followed project has nothing to
// judge, the result has no name, and has converged.
func RevisionIn(r state.Reader, namespace string) *object.Revision {
	base := ActiveRevision(r, "")
	if LatestRevision(r).Spec.Pin(namespace).Commit == "" {
		return base
	}
	own := ActiveRevision(r, namespace)
	switch {
	case isAfter(base, own) && !slices.Contains(base.Baseline().Except, namespace):
		return base
	case own.Name == "":
		own.Status.Phase = object.RevisionConverged
	}
	return own
}

// isAfter reports whether a revision of the cluster's repository was activated after that of a followed project.
func isAfter(base, project *object.Revision) bool {
	return base.Spec.Sequence > project.Spec.Sequence && !base.IsRejectedOrHeld()
}

// BaselineOf returns the baseline of a revision, without the followed projects that have moved since. The result is
// shared, and must not be modified. cache may be nil.
func BaselineOf(r state.Reader, rev *object.Revision, cache *object.BaselineCache) (object.Baseline, error) {
	b, err := cache.Get(rev)
	scope := object.Scope{Only: rev.Spec.Submodule}
	if scope.Only != "" {
		return b.Within(scope), err
	}
	for _, pin := range LatestRevision(r).Spec.Pins {
		if name := pin.Name(); slices.Contains(b.Except, name) || !isAfter(rev, ActiveRevision(r, name)) {
			scope.Except = append(scope.Except, name)
		}
	}
	return b.Within(scope), err
}

// ScopeOf returns the scope of BaselineOf.
func ScopeOf(r state.Reader, rev *object.Revision) object.Scope {
	b, _ := BaselineOf(r, rev, nil) // the revision fails if that is unreadable
	return b.Scope
}

// FailedRevision returns the result of RevisionIn if that has failed, or else nil.
func FailedRevision(r state.Reader, namespace string) *object.Revision {
	rev := RevisionIn(r, namespace)
	if rev.Status.Phase != object.RevisionFailed || rev.Status.EndedAt == nil {
		return nil
	}
	return rev
}

// NamespaceOfSource returns the namespace that the object of a Source or a LastGood belongs to. A Namespace belongs to
// itself.
func NamespaceOfSource(key state.Key) string {
	if name, isNamespace := strings.CutPrefix(key.Name, "namespaces."); isNamespace && key.Namespace == "" {
		return name
	}
	return key.Namespace
}

// LastGoods yields the earlier declarations that a rollback of a scope would restore.
func LastGoods(r state.Reader, scope object.Scope) iter.Seq[*object.LastGood] {
	return func(yield func(*object.LastGood) bool) {
		for lastGood := range state.List[*object.LastGood](r, "") {
			if scope.Covers(NamespaceOfSource(state.KeyOf(lastGood))) && !yield(lastGood) {
				return
			}
		}
	}
}

// HasLastGood reports whether a rollback of a scope would restore anything.
func HasLastGood(r state.Reader, scope object.Scope) bool {
	for range LastGoods(r, scope) {
		return true
	}
	return false
}

// DeleteLastGood deletes the earlier declarations that were kept for a rollback of a scope.
func DeleteLastGood(tx *state.Txn, scope object.Scope) {
	for _, lastGood := range slices.Collect(LastGoods(tx, scope)) {
		tx.Delete(lastGood)
	}
}
