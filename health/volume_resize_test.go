package health

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestResizeSuggestsRestartOnlyForWorkloadsThatRollOut(t *testing.T) {
	for owner, want := range map[object.Object]string{
		&appsv1.Deployment{}:            "mainstay restart deployment/db -n shop",
		&appsv1.DaemonSet{}:             "mainstay restart daemonset/db -n shop",
		&appsv1.ReplicaSet{}:            "",
		&corev1.ReplicationController{}: "",
		&batchv1.Job{}:                  "",
	} {
		owner.SetNamespace("shop")
		owner.SetName("db")
		owner.SetUID("owner")
		f := newClaimFixture()
		f.pod.OwnerReferences[0] = *metav1.NewControllerRef(owner, object.KindOf(owner).GroupVersionKind)
		store := state.New(statetest.Schema(), time.Now)
		view := statetest.Run(t, store, f.claim, f.pod, owner).View()
		if steps := restartForResize(&inputs{view: view}, f.claim); len(steps) != 1 || steps[0].Command != want {
			t.Errorf("%T: steps = %+v, want the command %q", owner, steps, want)
		}
	}
}
