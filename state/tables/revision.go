package tables

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
	"github.com/mainstay-cluster/mainstay/state"
)

// LastGoodRevision returns the name of the revision that the declared objects come from, or "" if there is none. That
// is the active revision or, if none is active after a restore, the revision that was active last.
func LastGoodRevision(r state.Reader) string {
	if cluster := Cluster(r); cluster != nil && cluster.Status.Revision != "" {
		return cluster.Status.Revision
	}
	name, newest := "", int64(0)
	for rev := range state.List[*object.Revision](r, "") {
		if !rev.IsRejectedOrHeld() && rev.Spec.Sequence > newest {
			name, newest = rev.Name, rev.Spec.Sequence
		}
	}
	return name
}

// StatusOf is object.ClusterStatus.Of for a store, which need not have a Cluster.
func StatusOf(r state.Reader, submodule string) *object.ClusterStatus {
	if cluster := Cluster(r); cluster != nil {
		return cluster.Status.Of(submodule)
	}
	return &object.ClusterStatus{}
}

// RevisionOf returns the revision of a commit of a followed submodule, or for "" of the cluster's repository.
func RevisionOf(r state.Reader, submodule, commit string) (*object.Revision, bool) {
	return state.Get[*object.Revision](r, state.Key{Name: object.RevisionName(submodule, commit)})
}

// RunningRevision is timeline.Running for the LastGoodRevision.
func RunningRevision(r state.Reader, submodule string) (*object.Revision, bool) {
	running := timeline.Running(submodule, slices.Collect(state.List[*object.Revision](r, "")), LastGoodRevision(r))
	return running, running != nil
}
