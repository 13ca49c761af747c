package volumes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestBackupsVanishOnlyIfPruningWouldKeepThem(t *testing.T) {
	var many string
	for i := range object.MaxListedSnapshots - 1 {
		many += fmt.Sprint(" ", i)
	}
	for name, tc := range map[string]struct {
		keep  int
		lists []string // newest first
		want  string
	}{
		"pruned":                     {2, []string{"c b a", "c b"}, ""},
		"pruned after a lost report": {2, []string{"b a", "c b"}, ""},
		"new repository":             {2, []string{"b a", "c"}, "b a"},
		"newest deleted":             {2, []string{"b a", "a"}, "b"},
		"empty twice":                {2, []string{"b a", "", ""}, "b a"},
		"mounted again":              {2, []string{"b a", "", "b a"}, ""},
		"one after the other":        {3, []string{"c b a", "c b", "c"}, "b a"},
		"beyond the end of the list": {500, []string{many + " a", "b" + many}, ""},
	} {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
		cluster.Spec.Backups = &object.BackupsSpec{Keep: &object.BackupRetention{Last: tc.keep}}
		cluster.Status.Level = object.Level
		view := statetest.New(t, cluster).View()
		var status object.BackupStatus
		for _, ids := range tc.lists {
			var listed []object.BackupSnapshot
			for id := range strings.FieldsSeq(ids) {
				listed = append(listed, object.BackupSnapshot{ID: id})
			}
			SetSnapshots(view, state.Key{}, &status, listed, time.Unix(1, 0))
		}
		got := ""
		if status.Vanished != nil {
			got = strings.Join(status.Vanished.IDs, " ")
		}
		if got != tc.want {
			t.Errorf("%s: %q have vanished, want %q", name, got, tc.want)
		}
	}
}
