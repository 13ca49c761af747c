package revision

import (
	"strings"
	"sync"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

func named(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, UID: types.UID(namespace + "-" + name)}
}

// stuckDeployment returns a Deployment that has missed its deadline, and its only Pod. node is "" if that is unbound.
func stuckDeployment(namespace, node string) []object.Object {
	web := &appsv1.Deployment{ObjectMeta: named(namespace, "web")}
	web.Spec.ProgressDeadlineSeconds = new(int32(600))
	web.Status.ObservedGeneration = 1
	web.Status.Conditions = []appsv1.DeploymentCondition{{
		Type:   appsv1.DeploymentProgressing,
		Status: corev1.ConditionFalse,
		Reason: object.ReasonTimedOut,
	}}
	set := &appsv1.ReplicaSet{ObjectMeta: named(namespace, "web-1")}
	set.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(web, object.KindOf(web).GroupVersionKind)}
	pod := &corev1.Pod{ObjectMeta: named(namespace, "web-1-a")}
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, object.KindOf(set).GroupVersionKind)}
	pod.Spec.NodeName = node
	source := &object.Source{ObjectMeta: named(namespace, "deployments.web")}
	source.Spec = object.SourceSpec{APIVersion: "apps/v1", Kind: "Deployment", Name: "web"}
	return []object.Object{web, set, pod, source}
}

func node(name string, ready corev1.ConditionStatus) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready}}
	return n
}

// reconcileFailed runs the controller on the revision "one", which changed something in a namespace, and returns the
// revision's message. rolledBack reports whether it was rolled back.
func reconcileFailed(
	t *testing.T, s *state.Store, setting bool, fallback, changed string, changes ...func(*object.Revision),
) (message string, rolledBack bool) {
	t.Helper()
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Spec.RollbackOnFailure = &setting
	cluster.Status = object.ClusterStatus{Level: object.Level, Revision: "one"}
	rev := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "one"}}
	rev.Status = object.RevisionStatus{Phase: object.RevisionActive, Fallback: fallback}
	for _, change := range changes {
		change(rev)
	}
	statetest.Put(t, s, cluster)
	statetest.Put(t, s, rev, &object.LastGood{ObjectMeta: named(changed, "any")})
	var again time.Duration
	statetest.Update(t, s, func(tx *state.Txn) {
		rollBack := func(tx *state.Txn, failed *object.Revision, _ []object.Subject, _ time.Time) {
			rolledBack = true
			tx.SetStatus(failed)
		}
		again = reconcile(tx, time.Unix(1000, 0), nil, rollBack)
	})
	got, _ := state.Get[*object.Revision](s.View(), state.KeyOf(rev))
	if got.Status.Phase != object.RevisionFailed {
		t.Errorf("the revision is %s", got.Status.Phase)
	}
	if skipped := strings.Contains(got.Status.Message, "not rolled back"); skipped && again == 0 {
		t.Errorf("the revision is checked again after %s: %s", again, got.Status.Message)
	}
	return got.Status.Message, rolledBack
}

// A commit is rolled back only if it has caused the failure. If an unreachable node may be the cause, the node gets
// time to come back.
func TestRollbackOnlyIfCommitCausedFailure(t *testing.T) {
	const unreachable = " (not rolled back: node n2 is not Ready)"
	for name, tc := range map[string]struct {
		on          string // the node of the Pod; n1 is Ready
		unreachable bool   // there is a node n2, which is not Ready
		changed     string // the namespace in which something was changed
		remark      string // the end of the message; "" if the commit is rolled back
	}{
		"a broken Pod":                {on: "n1", unreachable: true, changed: "default"},
		"a change for all namespaces": {on: "n1", changed: ""},
		"a change elsewhere": {
			on:      "n1",
			changed: "shop",
			remark:  " (not rolled back: nothing changed in namespace default)",
		},
		"no room":                             {changed: "default"},
		"no room while a node is unreachable": {unreachable: true, changed: "default", remark: unreachable},
		"a Pod on an unreachable node":        {on: "n2", unreachable: true, changed: "default", remark: unreachable},
	} {
		t.Run(name, func(t *testing.T) {
			declared := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n0"}}
			s := statetest.New(t, declared, node("n1", corev1.ConditionTrue))
			if tc.unreachable {
				statetest.Put(t, s, node("n2", corev1.ConditionUnknown))
			}
			statetest.Put(t, s, stuckDeployment("default", tc.on)...)
			message, rolledBack := reconcileFailed(t, s, true, "good", tc.changed)
			if rolledBack != (tc.remark == "") || !strings.HasSuffix(message, "(no progress for 10m)"+tc.remark) {
				t.Errorf("rolled back: %t; %s", rolledBack, message)
			}
		})
	}
}

func TestRollbackNeedsOnlyOneAttributableFailure(t *testing.T) {
	s := statetest.New(t, node("n1", corev1.ConditionTrue), node("n2", corev1.ConditionUnknown))
	statetest.Put(t, s, stuckDeployment("default", "n2")...)
	statetest.Put(t, s, stuckDeployment("shop", "n1")...)
	if message, rolledBack := reconcileFailed(t, s, true, "good", ""); !rolledBack {
		t.Errorf("not rolled back: %s", message)
	}
}

func TestRollbackNeedsSettingAndFallback(t *testing.T) {
	for name, tc := range map[string]struct {
		setting  bool
		fallback string
	}{
		"disabled":                  {false, "good"},
		"no fallback":               {true, ""},
		"the fallback itself fails": {true, "one"},
	} {
		t.Run(name, func(t *testing.T) {
			s := statetest.New(t, node("n1", corev1.ConditionTrue))
			statetest.Put(t, s, stuckDeployment("default", "n1")...)
			if message, rolledBack := reconcileFailed(t, s, tc.setting, tc.fallback, "default"); rolledBack {
				t.Errorf("it is rolled back: %s", message)
			}
		})
	}
}

// A node that was unreachable gets time to start its Pods, and a rollout that is progressing again is not a failure.
func TestRollbackWaitsForRecoveredNode(t *testing.T) {
	const begun, now = 500, 1000 // in seconds; reconcileFailed runs at now
	for name, tc := range map[string]struct {
		readySince int64
		advances   bool
		rolledBack bool
	}{
		"the node was there all the time": {readySince: begun - 1, rolledBack: true},
		"the node has just come back":     {readySince: now - 1},
		"the rollout progresses again":    {readySince: begun - 1, advances: true},
	} {
		t.Run(name, func(t *testing.T) {
			n1 := node("n1", corev1.ConditionTrue)
			n1.Status.Conditions[0].LastTransitionTime = metav1.Unix(tc.readySince, 0)
			s := statetest.New(t, n1)
			objects := stuckDeployment("default", "n1")
			if tc.advances {
				objects[0].(*appsv1.Deployment).Status.Conditions[0].Reason = "ReplicaSetUpdated"
			}
			statetest.Put(t, s, objects...)
			failedBefore := func(rev *object.Revision) {
				rev.Status.Phase = object.RevisionFailed
				rev.Status.ActivatedAt = &metav1.Time{Time: time.Unix(begun, 0)}
			}
			message, rolledBack := reconcileFailed(t, s, true, "good", "default", failedBefore)
			if rolledBack != tc.rolledBack {
				t.Errorf("rolled back: %t; %s", rolledBack, message)
			}
		})
	}
}

// The controller may still be reconciling a revision when the next one supersedes it.
func TestRollbackLeavesSupersededRevisionAlone(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Revision = "one"
	one := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "one"}}
	one.Status.Phase = object.RevisionActive
	two := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "two"}}
	s := statetest.New(t, cluster, one)
	statetest.Put(t, s, stuckDeployment("default", "n1")...)
	activate := func(tx *state.Txn) {
		tx.Create(two)
		next := tables.Cluster(tx).DeepCopy()
		next.Status.Revision = "two"
		tx.SetStatus(next)
		ended := one.DeepCopy()
		was, _ := state.Get[*object.Revision](tx, state.KeyOf(one))
		ended.UID = was.UID
		ended.Status.Phase = object.RevisionSuperseded
		tx.SetStatus(ended)
	}
	once := sync.OnceFunc(func() { statetest.Update(t, s, activate) })
	statetest.Update(t, s, func(tx *state.Txn) {
		once() // tx does not see it
		reconcile(tx, time.Unix(1000, 0), nil, nil)
	})
	got, _ := state.Get[*object.Revision](s.View(), state.KeyOf(one))
	if got.Status.Phase != object.RevisionSuperseded {
		t.Errorf("the revision that has ended is %s", got.Status.Phase)
	}
}

func TestRollbackSkipsNodePressure(t *testing.T) {
	const begun, now = 100, 1000 // in seconds; reconcileFailed runs at now
	for _, kind := range []corev1.NodeConditionType{"MemoryPressure", "DiskPressure", "PIDPressure"} {
		for name, tc := range map[string]struct {
			on         string
			status     corev1.ConditionStatus
			since      int64
			rolledBack bool
		}{
			"the Pod's node has it": {on: "n1", status: corev1.ConditionTrue},
			"the Pod finds no node": {status: corev1.ConditionTrue},
			"it has just ended":     {on: "n1", status: corev1.ConditionFalse, since: now - 1},
			"it ended long ago":     {on: "n1", status: corev1.ConditionFalse, since: begun + 1, rolledBack: true},
			"another node has it":   {on: "n2", status: corev1.ConditionTrue, rolledBack: true},
		} {
			n1 := node("n1", corev1.ConditionTrue)
			n1.Status.Conditions = append(n1.Status.Conditions,
				corev1.NodeCondition{Type: kind, Status: tc.status, LastTransitionTime: metav1.Unix(tc.since, 0)})
			s := statetest.New(t, n1, node("n2", corev1.ConditionTrue))
			statetest.Put(t, s, stuckDeployment("default", tc.on)...)
			activated := func(rev *object.Revision) { rev.Status.ActivatedAt = new(metav1.Unix(begun, 0)) }
			message, rolledBack := reconcileFailed(t, s, true, "good", "default", activated)
			if rolledBack != tc.rolledBack || strings.Contains(message, string(kind)) == rolledBack {
				t.Errorf("%s, %s: rolled back: %t; %s", kind, name, rolledBack, message)
			}
		}
	}
}

func TestRollbackSkipsInterruptedJob(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: named("default", "migrate-a")}
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue}}
	interrupted := podcontrol.InterruptionMessage(pod)
	for failure, want := range map[string]bool{
		interrupted: false,
		"Pod migrate-a exited with code 1: " + interrupted: true,
	} {
		source := &object.Source{ObjectMeta: named("default", "jobs.migrate")}
		source.Annotations = map[string]string{object.RunAnnotation: "run"}
		source.Spec = object.SourceSpec{APIVersion: "batch/v1", Kind: "Job", Name: "migrate"}
		result := &object.JobResult{ObjectMeta: named("default", object.JobResultName("migrate", "run"))}
		result.Spec = object.JobResultSpec{Job: "migrate", Run: "run", Failure: failure}
		s := statetest.New(t)
		statetest.Put(t, s, &object.Cluster{
			ObjectMeta: metav1.ObjectMeta{Name: "home"},
			Status:     object.ClusterStatus{Level: object.Level},
		})
		statetest.Put(t, s, source, result, &object.LastGood{ObjectMeta: named("default", "any")})
		pending := (&collector{Reader: s.View()}).pendingWorkloads()
		if len(pending) != 1 || pending[0].State != verdict.Broken {
			t.Fatalf("%q does not fail the revision", failure)
		}
		if why := whyIrreversible(s.View(), pending[0].Object); (why == "") != want {
			t.Errorf("the skip reason for %q is %q", failure, why)
		}
	}
}
