package volume

import (
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestClaimIsLostWhileItsDataIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		made := func(v *corev1.PersistentVolume) {
			v.Annotations = map[string]string{provision.ProvisionedAnnotation: "true"}
		}
		s := newStore(t, aClaim(boundTo("disk")), aVolume(made))
		run(t, s)
		for _, step := range []struct {
			node    string
			present []string
			want    string
		}{
			{"n2", nil, "Bound disk 2Gi, Bound"},
			{"n1", []string{"other"}, "Lost disk 2Gi, Failed"},
			{"n1", []string{"disk"}, "Bound disk 2Gi, Bound"},
		} {
			statetest.Update(t, s, func(tx *state.Txn) { volumes.MarkMissing(tx, step.node, step.present) })
			synctest.Wait()
			if got := describeBoth(s.View()); got != step.want {
				t.Errorf("%s has %q: got %q, want %q", step.node, step.present, got, step.want)
			}
		}
	})
}
