package review

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/state"
)

// The ConfigMap that records which heads were reviewed, so that a new leader does not repeat reviews.
const (
	recordName = "mainstay-pull-requests"
	recordKey  = "reviewed"
	// maxRecorded limits the record to the newest pull requests. Forges keep the refs of closed pull requests forever,
	// and the largest repositories have tens of thousands.
	maxRecorded = 1000
)

// reviewedHeads maps each ref to the inputs of its last review. The value starts with the ref's commit. If the ref was
// planned as a pull request, the pull request's number, the base commit, the active revision, its mentionsDigest and
// its pipeline follow, separated by spaces.
type reviewedHeads map[string]string

// outdate makes the review of a pull request due again.
func (reviewed reviewedHeads) outdate(ref string) {
	if number := plannedNumber(reviewed[ref]); number > 0 {
		commit, _, _ := strings.Cut(reviewed[ref], " ")
		reviewed[ref] = fmt.Sprintf("%s %d", commit, number)
	}
}

// pruned returns the heads whose refs still exist, limited to the newest maxRecorded.
func (reviewed reviewedHeads) pruned(pulls []gitsync.Pull) reviewedHeads {
	out := reviewedHeads{}
	for _, pull := range slices.SortedStableFunc(slices.Values(pulls), newestFirst) {
		if commit, ok := reviewed[pull.Ref]; ok && len(out) < maxRecorded {
			out[pull.Ref] = commit
		}
	}
	return out
}

// newestFirst sorts branches without a number first, then pull requests by descending number.
func newestFirst(a, b gitsync.Pull) int {
	if a.Number == 0 || b.Number == 0 {
		return cmp.Compare(a.Number, b.Number)
	}
	return cmp.Compare(b.Number, a.Number)
}

// readReviewedHeads returns the heads that were reviewed. found is false if the ConfigMap does not exist.
func readReviewedHeads(r state.Reader, submodule string) (reviewed reviewedHeads, found bool) {
	reviewed = reviewedHeads{}
	record, ok := state.Get[*corev1.ConfigMap](r, recordOf(submodule))
	if !ok {
		return reviewed, false
	}
	for line := range strings.Lines(record.Data[recordKey]) {
		if ref, commit, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			reviewed[ref] = commit
		}
	}
	return reviewed, true
}

func recordOf(submodule string) state.Key {
	return state.Key{Namespace: metav1.NamespaceSystem, Name: strings.TrimSuffix(recordName+"-"+submodule, "-")}
}

// saveReviewedHeads remembers the heads that were reviewed.
func (r *reviewer) saveReviewedHeads(ctx context.Context, reviewed reviewedHeads) error {
	var text strings.Builder
	for _, ref := range slices.Sorted(maps.Keys(reviewed)) {
		fmt.Fprintf(&text, "%s %s\n", ref, reviewed[ref])
	}
	err := r.store.Mutate(ctx, func(tx *state.Txn) {
		state.Put(tx, recordOf(r.Git.Submodule()), func(record *corev1.ConfigMap) {
			record.Data = map[string]string{recordKey: text.String()}
		})
	})
	if err != nil {
		return fmt.Errorf("record reviewed pull requests: %w", err)
	}
	return nil
}
