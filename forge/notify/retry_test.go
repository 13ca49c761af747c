package notify

import (
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestRejectedProgressReportBacksOff(t *testing.T) {
	first := time.Now()
	rejected := first.Add(time.Hour)
	progress := Notification{State: forge.Pending, Revision: &object.Revision{}}
	got := attempts{notifiedAt: first}.afterRejection(nil, rejected).dueAt(progress)
	if want := rejected.Add(rejectionBackoff.First); !got.Equal(want) {
		t.Errorf("the next report is due at %s, want %s", got, want)
	}
}
