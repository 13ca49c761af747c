package alerts

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxQueue is the length above which a queue drops alerts that are over. The changes of all other alerts are kept; they
// are bounded by maxAlerts.
const maxQueue = 2*maxAlerts + 100

// trimQueue drops the oldest alerts that have fired and resolved without the receiver hearing of either.
func trimQueue(r *object.AlertRecordSpec) {
	for i := r.Sending; i < len(r.Queue) && len(r.Queue) > maxQueue; {
		first := r.Queue[i]
		isSame := func(a object.Alert) bool { return a.ID == first.ID }
		ends := func(a object.Alert) bool { return isSame(a) && a.EndsAt != nil }
		if first.EndsAt != nil || first.IsUpdate() || !slices.ContainsFunc(r.Queue[i:], ends) {
			i++
			continue
		}
		r.Queue = append(r.Queue[:i], slices.DeleteFunc(r.Queue[i:], isSame)...)
		r.Dropped++
	}
}

// acknowledge returns the record without its first n changes, which were delivered with a count of dropped alerts.
func acknowledge(r object.AlertRecordSpec, n, dropped int) object.AlertRecordSpec {
	r.Queue, r.Sending = r.Queue[n:], 0
	r.Dropped -= dropped
	return r
}

func isEmpty(r object.AlertRecordSpec) bool {
	return len(r.Pending)+len(r.Firing)+len(r.Queue) == 0 && r.Error == ""
}
