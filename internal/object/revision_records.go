package object

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// maxNotes keeps a Revision below the size limit of an object.
const maxNotes = 100

// These records of a Revision hold its notes and its violations.
var (
	NotesRecord      = &record.Annotation[[]Problem]{Key: "mainstay.dev/notes"}
	ViolationsRecord = &record.Annotation[[]Problem]{Key: "mainstay.dev/violations"}
)

// SetNotes records remarks about a commit that do not cause it to be rejected, such as a file that is ignored.
func (r *Revision) SetNotes(notes []Problem) { r.setProblems(NotesRecord, notes) }

// Notes returns what SetNotes has recorded.
func (r *Revision) Notes() []Problem { return NotesRecord.OrZero(r) }

// SetViolations records how a commit violates policies that did not apply yet when it was activated.
func (r *Revision) SetViolations(violations []Problem) {
	r.setProblems(ViolationsRecord, violations)
}

// Violations returns what SetViolations has recorded.
func (r *Revision) Violations() []Problem { return ViolationsRecord.OrZero(r) }

func (r *Revision) setProblems(list *record.Annotation[[]Problem], notes []Problem) {
	list.Delete(r)
	if len(notes) == 0 {
		return
	}
	if more := len(notes) - maxNotes; more > 0 {
		message := fmt.Sprintf("%d more omitted: run mainstay lint to see all notes", more)
		omitted := Problem{Path: notes[maxNotes].Path, Code: CodeTruncated, Message: message}
		notes = append(notes[:maxNotes:maxNotes], omitted)
	}
	list.Set(r, notes)
}

// skippedCommitsAnnotation of a Revision lists the earlier commits of the same push. It is an annotation, not a field,
// so that servers of every version preserve it.
const skippedCommitsAnnotation = "mainstay.dev/passed"

// SetSkippedCommits records the full hashes of the commits that were pushed together with a new Revision's commit. The
// cluster never activates them.
func (r *Revision) SetSkippedCommits(commits []string) {
	if len(commits) == 0 {
		return
	}
	metav1.SetMetaDataAnnotation(&r.ObjectMeta, skippedCommitsAnnotation, strings.Join(commits, " "))
}

// SkippedCommits returns what SetSkippedCommits has recorded.
func (r *Revision) SkippedCommits() []string {
	return strings.Fields(r.Annotations[skippedCommitsAnnotation])
}

// NotificationsRecord of a Revision holds the last notification sent to each listener.
var NotificationsRecord = &record.Annotation[map[string]string]{Key: "mainstay.dev/told"}

// LastNotification returns the last notification sent to a listener about the commit. known is false if there is no
// entry for the listener.
func (r *Revision) LastNotification(listener string) (message string, known bool) {
	message, known = NotificationsRecord.OrZero(r)[listener]
	return message, known
}

// SetLastNotification records the last notification sent to a listener.
func (r *Revision) SetLastNotification(listener, message string) {
	sent := NotificationsRecord.OrZero(r)
	if sent == nil {
		sent = map[string]string{}
	}
	sent[listener] = message
	NotificationsRecord.Set(r, sent)
}

// Successor returns the revision that replaced r, or nil if revisions has no such revision.
func Successor(r *Revision, revisions iter.Seq[*Revision]) *Revision {
	var later []*Revision
	for other := range revisions {
		isOfSameRepository := other.Spec.Submodule == r.Spec.Submodule
		if isOfSameRepository && other.Spec.Sequence > r.Spec.Sequence && !other.IsRejectedOrHeld() {
			later = append(later, other)
		}
	}
	if len(later) == 0 {
		return nil
	}
	return slices.MinFunc(later, func(a, b *Revision) int { return cmp.Compare(a.Spec.Sequence, b.Spec.Sequence) })
}

// DeletionsRecord of a Revision holds its RequestedDeletions.
var DeletionsRecord = &record.Annotation[*RequestedDeletions]{Key: "mainstay.dev/orders"}

// RequestedDeletions are the deletions that a commit message requests. They are not included in the Revision's object
// counts.
// +k8s:deepcopy-gen=false
type RequestedDeletions struct {
	ClaimCount int      `json:"dataDeleted,omitempty"` // how many claims lose their data
	Claims     []string `json:"claims,omitempty"`      // the first claims, as namespace/name; hidden from most readers
	// Workloads is how many running workloads are stopped after the store is rebuilt, because Git does not declare
	// them.
	Workloads int `json:"workloadsStopped,omitempty"`
}

// maxListedClaims keeps a Revision below the size limit of an object.
const maxListedClaims = 100

// SetRequestedDeletions records the deletions that the commit message requests.
func (r *Revision) SetRequestedDeletions(d RequestedDeletions) {
	DeletionsRecord.Delete(r)
	if d.ClaimCount+d.Workloads == 0 {
		return
	}
	d.Claims = d.Claims[:min(len(d.Claims), maxListedClaims)]
	DeletionsRecord.Set(r, &d)
}

// RequestedDeletions returns what SetRequestedDeletions has recorded. It returns nil if no deletions were recorded, or
// if the revision was rolled back.
func (r *Revision) RequestedDeletions() *RequestedDeletions {
	if r.Status.RolledBack {
		return nil
	}
	return DeletionsRecord.OrZero(r)
}

// String describes the deletions as what the commit does, such as "DELETES THE DATA of claim shop/db".
func (d *RequestedDeletions) String() string { return d.Describe("claim") }

// Describe is like String, with another noun for a claim.
func (d *RequestedDeletions) Describe(noun string) string {
	var parts []string
	switch {
	case d.ClaimCount == 1 && len(d.Claims) == 1:
		parts = append(parts, "DELETES THE DATA of "+noun+" "+d.Claims[0])
	case d.ClaimCount == 1:
		parts = append(parts, "DELETES THE DATA of 1 "+noun)
	case len(d.Claims) > 0:
		parts = append(parts,
			fmt.Sprintf("DELETES THE DATA of %d %ss (%s)", d.ClaimCount, noun, display.FirstFew(d.Claims)))
	case d.ClaimCount > 0:
		parts = append(parts, fmt.Sprintf("DELETES THE DATA of %d %ss", d.ClaimCount, noun))
	}
	if d.Workloads > 0 {
		parts = append(parts, fmt.Sprintf("STOPS running workloads that are not in Git (%d)", d.Workloads))
	}
	return strings.Join(parts, " and ")
}
