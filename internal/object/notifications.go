package object

import (
	"cmp"
	"iter"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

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
		if other.Spec.Sequence > r.Spec.Sequence && !other.IsRejectedOrHeld() {
			later = append(later, other)
		}
	}
	if len(later) == 0 {
		return nil
	}
	return slices.MinFunc(later, func(a, b *Revision) int { return cmp.Compare(a.Spec.Sequence, b.Spec.Sequence) })
}
