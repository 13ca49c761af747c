package plan_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Otherwise a commit that changes only the workload would leave it waiting for its claim.
func TestP17DeferredClaimIsCreatedWithItsWorkload(t *testing.T) {
	const claim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: default},
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: default}, spec: {
containers: [{name: web, image: app}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}`
	creation := func(kind object.Kind, name string) upgrade.Deferral {
		source := tables.SourceKey(kind, state.Key{Namespace: "default", Name: name})
		return upgrade.Deferral{Changes: []upgrade.Change{{Action: string(plan.Create), Source: source}}}
	}
	ofClaim := creation(object.KindFor[*corev1.PersistentVolumeClaim](), "data")
	ofPod := creation(object.KindFor[*corev1.Pod](), "web")
	for want, deferrals := range map[int][]upgrade.Deferral{0: {ofClaim, ofPod}, 2: {ofClaim}} {
		desired := []plan.Desired{plantest.Desired(t, "a.yaml", claim), plantest.Desired(t, "b.yaml", pod)}
		if got := plan.KeepDeferred(desired, deferrals, plan.Rules{}, statetest.New(t).View()); len(got) != want {
			t.Errorf("with %d deferrals, %d objects are declared, want %d", len(deferrals), len(got), want)
		}
	}
}
