package quota_test

import (
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/quota"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestResourceQuotaStatusTracksUsage(t *testing.T) {
	meta := metav1.ObjectMeta{Namespace: "shop", Name: "x"}
	pod := func(namespace string, phase corev1.PodPhase) *corev1.Pod {
		p := &corev1.Pod{ObjectMeta: meta, Status: corev1.PodStatus{Phase: phase}}
		p.Namespace = namespace
		requests := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("250m")}
		p.Spec.Containers = []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: requests}}}
		return p
	}
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "shop", Name: name} }
	running := pod("shop", corev1.PodRunning)
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: meta}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	for _, tc := range []struct {
		resource corev1.ResourceName
		scopes   []corev1.ResourceQuotaScope
		obj      object.Object
		want     string
	}{
		{"cpu", nil, running, "250m"},
		{"configmaps", nil, &corev1.ConfigMap{ObjectMeta: named(podspec.RootCA)}, "1"},
		{"count/serviceaccounts", nil, &corev1.ServiceAccount{ObjectMeta: named(podspec.DefaultAccount)}, "1"},
		{"cpu", nil, pod("other", corev1.PodRunning), "0"},
		{"pods", nil, pod("shop", corev1.PodSucceeded), "0"},
		{"count/pods", nil, pod("shop", corev1.PodSucceeded), "1"},
		{"pods", []corev1.ResourceQuotaScope{corev1.ResourceQuotaScopeBestEffort}, running, "0"},
		{"pods", []corev1.ResourceQuotaScope{corev1.ResourceQuotaScopeNotBestEffort}, running, "1"},
		{"configmaps", nil, &corev1.ConfigMap{ObjectMeta: meta}, "1"},
		{"secrets", nil, &corev1.Secret{ObjectMeta: meta}, "1"},
		{"services", nil, &corev1.Service{ObjectMeta: meta}, "1"},
		{"replicationcontrollers", nil, &corev1.ReplicationController{ObjectMeta: meta}, "1"},
		{"count/replicasets.apps", nil, &appsv1.ReplicaSet{ObjectMeta: meta}, "1"},
		{"local.storageclass.storage.k8s.io/requests.storage", nil, claim, "1Gi"},
	} {
		t.Run(fmt.Sprint(tc.resource, tc.scopes), func(t *testing.T) {
			hard := corev1.ResourceList{tc.resource: resource.MustParse("5")}
			q := &corev1.ResourceQuota{ObjectMeta: meta, Spec: corev1.ResourceQuotaSpec{Hard: hard, Scopes: tc.scopes}}
			store := statetest.Run(t, state.New(statetest.Schema(), time.Now), q)
			settler := engine.NewSerialRunner(store, []engine.Controller{quota.Controller()})
			expect := func(when, want string) {
				if err := settler.RunUntilIdle(t.Context(), time.Unix(0, 0)); err != nil {
					t.Fatal(err)
				}
				got, _ := state.Get[*corev1.ResourceQuota](store.View(), state.KeyOf(q))
				used, listed := got.Status.Used[tc.resource]
				if most := got.Status.Hard[tc.resource]; !listed || used.String() != want || most.Value() != 5 {
					t.Errorf("%s: status = %v, want %s of 5", when, got.Status, want)
				}
			}
			expect("at first", "0")
			statetest.Put(t, store, tc.obj)
			expect("with the object", tc.want)
			statetest.Update(t, store, func(tx *state.Txn) {
				stored, _ := state.GetKind(tx, object.KindOf(tc.obj), state.KeyOf(tc.obj))
				tx.Delete(stored)
			})
			expect("after its deletion", "0")
		})
	}
}
