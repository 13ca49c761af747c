package submodules

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Title names a repository in a sentence.
func Title(submodule string) string { return cmp.Or(submodule, "the cluster's repository") }

// ownerOf returns the repository whose changes a revision is judged for. After a rollback, that is the one that failed.
func ownerOf(rev *object.Revision) string { return rev.Baseline().Only }

// Awaited returns the other repository whose verdict a commit must wait for. Otherwise they would fail together.
func Awaited(r state.Reader, submodule string) (other string, mustWait bool) {
	active := tables.ActiveRevision(r)
	if len(active.Spec.Pins) == 0 || active.Status.Phase != object.RevisionActive {
		return "", false
	}
	other = ownerOf(active)
	return other, other != submodule && !restoresVolumeOf(r, active, submodule)
}

// restoresVolumeOf reports whether a revision restores a volume of a followed project. That project's commit must not
// wait then: it may be the revert without which the bad migration would run again on the restored data.
func restoresVolumeOf(r state.Reader, rev *object.Revision, submodule string) bool {
	if submodule == "" {
		return false
	}
	for task := range state.List[*object.VolumeTask](r, submodule) {
		if task.Spec.Commit == rev.Spec.Commit && rescue.IsRestore(r, task) {
			return true
		}
	}
	return slices.ContainsFunc(rev.Status.Restores, func(done object.CompletedRestore) bool {
		return strings.HasPrefix(done.Volume, submodule+"/")
	})
}

// StartsAfresh reports whether a commit follows another repository's verdict. It then inherits nothing from previous,
// and is rolled back to it, even if that has failed. previous may be nil.
func StartsAfresh(previous *object.Revision, submodule string) bool {
	if previous == nil || len(previous.Spec.Pins) == 0 {
		return false
	}
	return previous.Status.Phase != object.RevisionActive && ownerOf(previous) != submodule
}

// Predecessor returns the revision whose effects a commit inherits if it StartsAfresh: its own repository's last one.
func Predecessor(r state.Reader, submodule string) *object.Revision {
	if running, ok := tables.RunningRevision(r, submodule); ok && running.Status.Phase == object.RevisionFailed {
		return running
	}
	return &object.Revision{Status: object.RevisionStatus{Phase: object.RevisionConverged}}
}

// Confine limits the baseline of a new revision to the namespaces that it answers for. edits are those of its plan.
func Confine(b *object.Baseline, spec *object.RevisionSpec, edits iter.Seq[object.Subject]) {
	b.Only = spec.Submodule
	if b.Only != "" {
		isForeign := func(e object.Expectation) bool { return e.Namespace != "" && e.Namespace != b.Only }
		b.Expected = slices.DeleteFunc(b.Expected, isForeign)
		return
	}
	isAffected := map[string]bool{}
	for edit := range edits {
		isAffected[edit.Namespace] = true
	}
	for _, e := range b.Expected {
		isAffected[e.Namespace] = true
	}
	for _, pin := range spec.Pins {
		if !isAffected[pin.Name()] {
			b.Except = append(b.Except, pin.Name())
		}
	}
}
