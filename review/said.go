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
	// maxRecorded limits the record to the newest pull requests. Forges keep the references of closed ones forever, and
	// the largest repositories have tens of thousands.
	maxRecorded = 1000
)

// heads maps the reference of each pull request to its newest commit, in the format of headOf.
type heads map[string]string

// headOf returns the commit of a pull request. For a branch with an open pull request it appends the number, so that
// opening a pull request triggers another review, which posts the comment.
func headOf(pull gitsync.Pull) string {
	if isBranch(pull) && pull.Number > 0 {
		return fmt.Sprintf("%s %d", pull.Commit, pull.Number)
	}
	return pull.Commit.String()
}

// differs reports whether a head has changed. Closing its pull request does not count as a change.
func differs(last, now string) bool { return last != now && !strings.HasPrefix(last, now+" ") }

func headsOf(pulls []gitsync.Pull) heads {
	out := heads{}
	for _, pull := range pulls {
		out[pull.Ref] = headOf(pull)
	}
	return out
}

// news returns the pull requests that need a review because they are new or their head has moved. seen holds the heads
// at the last poll, and is nil after a leader change. In that case an unknown pull request counts as new only if it is
// a branch or its number is higher than every recorded one.
func (said heads) news(seen heads, pulls []gitsync.Pull) (due []gitsync.Pull) {
	newest := 0
	for _, pull := range pulls {
		if _, ok := said[pull.Ref]; ok && !isBranch(pull) {
			newest = max(newest, pull.Number)
		}
	}
	for _, pull := range pulls {
		last, known := said[pull.Ref]
		if !known {
			last, known = seen[pull.Ref]
		}
		isNew := seen != nil || isBranch(pull) || pull.Number > newest
		if known && differs(last, headOf(pull)) || !known && isNew {
			due = append(due, pull)
		}
	}
	return due
}

// only returns the heads whose references still exist, limited to the newest maxRecorded.
func (said heads) only(pulls []gitsync.Pull) heads {
	out := heads{}
	for _, pull := range slices.SortedStableFunc(slices.Values(pulls), newestFirst) {
		if commit, ok := said[pull.Ref]; ok && len(out) < maxRecorded {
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

// recorded returns the heads that were reviewed. begun is false if none was ever recorded.
func recorded(r state.Reader) (said heads, begun bool) {
	said = heads{}
	record, ok := state.Get[*corev1.ConfigMap](r, recordAt)
	if !ok {
		return said, false
	}
	for line := range strings.Lines(record.Data[recordKey]) {
		if ref, commit, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			said[ref] = commit
		}
	}
	return said, true
}

var recordAt = state.Key{Namespace: metav1.NamespaceSystem, Name: recordName}

// record remembers the heads that were reviewed.
func (r *reviewer) record(ctx context.Context, said heads) error {
	var text strings.Builder
	for _, ref := range slices.Sorted(maps.Keys(said)) {
		fmt.Fprintf(&text, "%s %s\n", ref, said[ref])
	}
	_, err := r.store.Update(ctx, func(tx *state.Txn) error {
		old, ok := state.Get[*corev1.ConfigMap](tx, recordAt)
		if !ok {
			record := &corev1.ConfigMap{Data: map[string]string{recordKey: text.String()}}
			record.Namespace, record.Name = recordAt.Namespace, recordAt.Name
			tx.Create(record)
			return nil
		}
		changed := old.DeepCopy()
		changed.Data = map[string]string{recordKey: text.String()}
		tx.Update(changed)
		return nil
	})
	if err != nil {
		return fmt.Errorf("remember which pull requests are reviewed: %w", err)
	}
	return nil
}
