package controllers_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/controllers/prepull"
	"github.com/mainstay-cluster/mainstay/controllers/statefulset"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// statefulSetOf returns a StatefulSet db whose Pods have a claim each.
func statefulSetOf(replicas int32) *appsv1.StatefulSet {
	labels := map[string]string{"app": "db"}
	return &appsv1.StatefulSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db"},
		Spec: appsv1.StatefulSetSpec{
			Replicas:             &replicas,
			ServiceName:          "data",
			RevisionHistoryLimit: new(int32(2)),
			Selector:             &metav1.LabelSelector{MatchLabels: labels},
			UpdateStrategy:       appsv1.StatefulSetUpdateStrategy{Type: appsv1.RollingUpdateStatefulSetStrategyType},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "app:1"}}},
			},
			VolumeClaimTemplates: []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "disk"}}},
		},
	}
}

func newSetSim(t *testing.T, set *appsv1.StatefulSet) *sim {
	s := newSim(t, statefulset.Controller(nil), prepull.Controller())
	s.now = storeTime // The controller compares a Pod's creation time with s.now.
	s.put(currentCluster(), set)
	return s
}

// currentCluster returns a Cluster whose servers all know StatefulSets.
func currentCluster() *object.Cluster {
	return &object.Cluster{
		ObjectMeta: metav1.ObjectMeta{Name: "c"},
		Status:     object.ClusterStatus{Level: object.Level},
	}
}

func (s *sim) set() *appsv1.StatefulSet {
	set, _ := state.Get[*appsv1.StatefulSet](s.store.View(), state.Key{Namespace: "default", Name: "db"})
	return set
}

func (s *sim) changeSet(how func(*appsv1.StatefulSetSpec)) {
	statetest.Update(s.t, s.store, func(tx *state.Txn) {
		set := s.set().DeepCopy()
		how(&set.Spec)
		tx.Update(set)
	})
}

func useImage(image string) func(*appsv1.StatefulSetSpec) {
	return func(spec *appsv1.StatefulSetSpec) { spec.Template.Spec.Containers[0].Image = image }
}

func withPartition(partition int32) func(*appsv1.StatefulSetSpec) {
	return func(spec *appsv1.StatefulSetSpec) {
		spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateStatefulSetStrategy{Partition: &partition}
	}
}

// broken reports whether a Pod's image contains "bad". Such Pods never become Ready.
func broken(pod *corev1.Pod) bool { return strings.Contains(pod.Spec.Containers[0].Image, "bad") }

// podSummary describes the Pods in one line, such as "0:1 1:1- 2:2x": ordinal and version of the image, followed by -
// if the Pod is not Ready, or x if it is terminating.
func (s *sim) podSummary() string {
	var words []string
	for _, pod := range s.pods() {
		_, ordinal, _ := object.SplitOrdinal(pod.Name)
		word := fmt.Sprintf("%d:%s", ordinal, strings.TrimPrefix(pod.Spec.Containers[0].Image, "app:"))
		switch {
		case pod.DeletionTimestamp != nil:
			word += "x"
		case !podstatus.PodReady(pod):
			word += "-"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// podTimeline returns the result of podSummary after each change, until nothing changes any more.
func (s *sim) podTimeline() []string {
	s.t.Helper()
	lines := []string{s.podSummary()}
	for range 1000 {
		if !s.step(0) {
			return lines
		}
		if now := s.podSummary(); now != lines[len(lines)-1] {
			lines = append(lines, now)
		}
	}
	s.t.Fatalf("never becomes idle: %v", lines)
	return nil
}

func TestStatefulSetStartsStopsAndUpdatesInOrder(t *testing.T) {
	for name, tc := range map[string]struct {
		policy appsv1.PodManagementPolicyType
		first  *appsv1.StatefulSetOrdinals
		before int32
		change func(*appsv1.StatefulSetSpec)
		want   []string
	}{
		"start": {
			change: func(spec *appsv1.StatefulSetSpec) { spec.Replicas = new(int32(2)) },
			want:   []string{"", "0:1-", "0:1", "0:1 1:1-", "0:1 1:1"},
		},
		"start in parallel": {
			policy: appsv1.ParallelPodManagement,
			change: func(spec *appsv1.StatefulSetSpec) { spec.Replicas = new(int32(2)) },
			want:   []string{"", "0:1- 1:1-", "0:1 1:1-", "0:1 1:1"},
		},
		"stop": {
			before: 3,
			change: func(spec *appsv1.StatefulSetSpec) { spec.Replicas = new(int32(1)) },
			want:   []string{"0:1 1:1 2:1", "0:1 1:1 2:1x", "0:1 1:1", "0:1 1:1x", "0:1"},
		},
		"stop in parallel": {
			policy: appsv1.ParallelPodManagement,
			before: 3,
			change: func(spec *appsv1.StatefulSetSpec) { spec.Replicas = new(int32(1)) },
			want:   []string{"0:1 1:1 2:1", "0:1 1:1x 2:1x", "0:1 2:1x", "0:1"},
		},
		"update": {
			before: 2,
			change: useImage("app:2"),
			want: []string{"0:1 1:1", "0:1 1:1x", "0:1", "0:1 1:2-", "0:1 1:2", "0:1x 1:2", "1:2", "0:2- 1:2",
				"0:2 1:2"},
		},
		"update down to a partition": {
			before: 3,
			change: func(spec *appsv1.StatefulSetSpec) { withPartition(2)(spec); useImage("app:2")(spec) },
			want:   []string{"0:1 1:1 2:1", "0:1 1:1 2:1x", "0:1 1:1", "0:1 1:1 2:2-", "0:1 1:1 2:2"},
		},
		"update two at a time": {
			before: 4,
			change: func(spec *appsv1.StatefulSetSpec) {
				useImage("app:2")(spec)
				spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateStatefulSetStrategy{
					MaxUnavailable: new(intstr.FromString("50%")),
				}
			},
			want: []string{"0:1 1:1 2:1 3:1", "0:1 1:1 2:1x 3:1x", "0:1 1:1 3:1x", "0:1 1:1 2:2- 3:1x",
				"0:1 1:1 2:2 3:1x", "0:1 1:1x 2:2 3:1x", "0:1 2:2 3:1x", "0:1 1:2- 2:2 3:1x", "0:1 1:2 2:2 3:1x",
				"0:1x 1:2 2:2 3:1x", "1:2 2:2 3:1x", "0:2- 1:2 2:2 3:1x", "0:2 1:2 2:2 3:1x", "0:2 1:2 2:2",
				"0:2 1:2 2:2 3:2-", "0:2 1:2 2:2 3:2"},
		},
		"first stop, then update": {
			before: 2,
			change: func(spec *appsv1.StatefulSetSpec) { useImage("app:2")(spec); spec.Replicas = new(int32(1)) },
			want:   []string{"0:1 1:1", "0:1 1:1x", "0:1", "0:1x", "", "0:2-", "0:2"},
		},
		"no update by itself": {
			before: 2,
			change: func(spec *appsv1.StatefulSetSpec) {
				useImage("app:2")(spec)
				spec.UpdateStrategy = appsv1.StatefulSetUpdateStrategy{Type: appsv1.OnDeleteStatefulSetStrategyType}
			},
			want: []string{"0:1 1:1"},
		},
		"other ordinals": {
			before: 1,
			change: func(spec *appsv1.StatefulSetSpec) { spec.Ordinals = &appsv1.StatefulSetOrdinals{Start: 5} },
			want:   []string{"0:1", "0:1 5:1-", "0:1 5:1", "0:1x 5:1", "5:1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			set := statefulSetOf(tc.before)
			set.Spec.PodManagementPolicy = tc.policy
			s := newSetSim(t, set)
			s.finish()
			s.changeSet(tc.change)
			if diff := cmp.Diff(tc.want, s.podTimeline()); diff != "" {
				t.Errorf("the Pods change differently (-want +got):\n%s", diff)
			}
			if rollout := object.KindOf(s.set()).Workload.Rollout(s.set()); !rollout.Done {
				t.Errorf("the rollout is not done: %+v, status %+v", rollout, s.set().Status)
			}
		})
	}
}

// In Kubernetes, these rollouts hang until somebody deletes a Pod (kubernetes/kubernetes#67250).
func TestStatefulSetRecoversFromBrokenTemplate(t *testing.T) {
	for name, change := range map[string]func(*sim){
		"a new template": func(s *sim) { s.changeSet(useImage("app:3")) },
		"a rollback":     func(s *sim) { s.changeSet(useImage("app:1")) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSetSim(t, statefulSetOf(3))
			s.stuck = broken
			s.finish()
			s.changeSet(useImage("app:bad"))
			s.finish()
			if got, want := s.podSummary(), "0:1 1:1 2:bad-"; got != want {
				t.Fatalf("the broken template leads to %s, want %s", got, want)
			}
			change(s)
			s.finish()
			image := strings.TrimPrefix(s.set().Spec.Template.Spec.Containers[0].Image, "app:")
			if got, want := s.podSummary(), fmt.Sprintf("0:%[1]s 1:%[1]s 2:%[1]s", image); got != want {
				t.Errorf("Pods are %s, want %s", got, want)
			}
		})
	}
	t.Run("from the start", func(t *testing.T) {
		set := statefulSetOf(2)
		useImage("app:bad")(&set.Spec)
		s := newSetSim(t, set)
		s.stuck = broken
		s.finish()
		s.changeSet(useImage("app:2"))
		s.finish()
		if got, want := s.podSummary(), "0:2 1:2"; got != want {
			t.Errorf("Pods are %s, want %s", got, want)
		}
	})
}

// The Pod that is down may hold data that is not replicated to the others yet.
func TestStatefulSetUpdateWaitsForUnavailablePod(t *testing.T) {
	s := newSetSim(t, statefulSetOf(3))
	s.finish()
	s.stuck = func(pod *corev1.Pod) bool { return pod.Name == "db-0" }
	statetest.Update(t, s.store, func(tx *state.Txn) {
		tx.SetStatus(podstatus.MarkNotReady(s.pods()[0], "Probe", "", s.now))
	})
	s.changeSet(useImage("app:2"))
	s.finish()
	if got, want := s.podSummary(), "0:1- 1:1 2:1"; got != want {
		t.Errorf("Pods are %s, want %s", got, want)
	}
}

// The broken Pod's template is neither the newest nor the one from before the failed rollout.
func TestStatefulSetRestoresBrokenPodBelowPartition(t *testing.T) {
	s := newSetSim(t, statefulSetOf(2))
	s.stuck = broken
	s.finish()
	s.changeSet(useImage("app:bad"))
	s.finish()
	s.changeSet(withPartition(2))
	s.changeSet(useImage("app:3"))
	s.now = s.now.Add(object.ProgressDeadline)
	s.finish()
	if got, want := s.podSummary(), "0:1 1:1"; got != want {
		t.Errorf("Pods are %s, want %s", got, want)
	}
}

// The Pod has the template of a rollout that never finished.
func TestStatefulSetKeepsHealthyPodBelowPartition(t *testing.T) {
	s := newSetSim(t, statefulSetOf(2))
	s.finish()
	s.changeSet(withPartition(1))
	s.changeSet(useImage("app:2"))
	s.finish()
	s.changeSet(withPartition(2))
	s.changeSet(useImage("app:3"))
	s.now = s.now.Add(2 * object.ProgressDeadline)
	s.finish()
	if got, want := s.podSummary(), "0:1 1:2"; got != want {
		t.Errorf("Pods are %s, want %s", got, want)
	}
}

func TestStatefulSetScaleDownIgnoresUnreadyCondemnedPod(t *testing.T) {
	s := newSetSim(t, statefulSetOf(4))
	s.finish()
	s.stuck = func(pod *corev1.Pod) bool { return pod.Name == "db-2" }
	statetest.Update(t, s.store, func(tx *state.Txn) {
		tx.SetStatus(podstatus.MarkNotReady(s.pods()[2], "Probe", "", s.now))
	})
	s.changeSet(func(spec *appsv1.StatefulSetSpec) { spec.Replicas = new(int32(2)) })
	s.finish()
	if got, want := s.podSummary(), "0:1 1:1"; got != want {
		t.Errorf("Pods are %s, want %s", got, want)
	}
}

func TestStatefulSetParallelReplacesBrokenPodsImmediately(t *testing.T) {
	set := statefulSetOf(3)
	set.Spec.PodManagementPolicy = appsv1.ParallelPodManagement
	useImage("app:bad")(&set.Spec)
	s := newSetSim(t, set)
	s.stuck = broken
	s.finish()
	s.changeSet(useImage("app:2"))
	if got, want := s.podTimeline()[1], "0:badx 1:badx 2:badx"; got != want {
		t.Errorf("Pods are %s, want %s", got, want)
	}
}

// A Pod that has just stopped being Ready keeps its place in the order. After ten minutes nobody waits for it.
func TestStatefulSetScaleDownWaitsUntilProgressDeadline(t *testing.T) {
	s := newSetSim(t, statefulSetOf(3))
	s.finish()
	s.stuck = func(*corev1.Pod) bool { return true }
	for _, pod := range s.pods() {
		statetest.Update(t, s.store,
			func(tx *state.Txn) { tx.SetStatus(podstatus.MarkNotReady(pod, "Probe", "", s.now)) })
	}
	s.changeSet(func(spec *appsv1.StatefulSetSpec) { spec.Replicas = new(int32(0)) })
	s.finish()
	if got, want := s.podSummary(), "0:1- 1:1- 2:1-"; got != want {
		t.Fatalf("Pods are %s, want %s", got, want)
	}
	s.now = s.now.Add(object.ProgressDeadline)
	s.finish()
	if got := s.podSummary(); got != "" {
		t.Errorf("Pods are left: %s", got)
	}
}

func TestStatefulSetPodIdentity(t *testing.T) {
	s := newSetSim(t, statefulSetOf(2))
	s.finish()
	pod := s.pods()[1]
	wanted := map[string]string{
		"app":                                "db",
		"apps.kubernetes.io/pod-index":       "1",
		"statefulset.kubernetes.io/pod-name": "db-1",
		"controller-revision-hash":           s.set().Status.UpdateRevision,
	}
	if diff := cmp.Diff(wanted, pod.Labels); diff != "" {
		t.Errorf("labels (-want +got):\n%s", diff)
	}
	if pod.Name != "db-1" || pod.Spec.Hostname != "db-1" || pod.Spec.Subdomain != "data" {
		t.Errorf("Pod %s is called %s.%s", pod.Name, pod.Spec.Hostname, pod.Spec.Subdomain)
	}
	for _, claim := range provision.Claims(pod) {
		key := state.Key{Namespace: "default", Name: claim}
		made, ok := state.Get[*corev1.PersistentVolumeClaim](s.store.View(), key)
		if claim != "disk-db-1" || !ok || made.Labels["app"] != "db" {
			t.Errorf("the Pod uses claim %s, which is %+v", claim, made)
		}
	}
}

// A Pod below the partition comes back with the template that it had, not with the newest.
func TestStatefulSetKeepsTemplateBelowPartition(t *testing.T) {
	s := newSetSim(t, statefulSetOf(3))
	s.finish()
	s.changeSet(withPartition(2))
	s.changeSet(useImage("app:2"))
	s.finish()
	statetest.Update(t, s.store, func(tx *state.Txn) { podcontrol.Delete(tx, s.pods()[0], s.now) })
	s.finish()
	if got, want := s.podSummary(), "0:1 1:1 2:2"; got != want {
		t.Errorf("Pods are %s, want %s", got, want)
	}
	s.changeSet(withPartition(0))
	s.finish()
	if st := s.set().Status; s.podSummary() != "0:2 1:2 2:2" || st.CurrentRevision != st.UpdateRevision {
		t.Errorf("Pods are %s, status %+v", s.podSummary(), st)
	}
}

func TestStatefulSetRollbackReusesRevision(t *testing.T) {
	s := newSetSim(t, statefulSetOf(1))
	s.finish()
	first := s.set().Status.UpdateRevision
	for i := range 5 {
		s.changeSet(useImage(fmt.Sprint("app:", i+2)))
		s.finish()
	}
	if n := state.Len[*appsv1.ControllerRevision](s.store.View()); n != 3 {
		t.Errorf("%d revisions are kept, want the newest and two before it", n)
	}
	last := s.set().Status.UpdateRevision
	s.changeSet(useImage("app:5"))
	s.finish()
	back := s.set().Status.UpdateRevision
	s.changeSet(useImage("app:6"))
	s.finish()
	if got := s.set().Status.UpdateRevision; got != last || back == first || back == last {
		t.Errorf("revisions %s, then %s, then %s: the template of the last is that of the first", last, back, got)
	}
}

// This is promise P6.
func TestStatefulSetKeepsPodUntilImageIsPulled(t *testing.T) {
	s := newSetSim(t, statefulSetOf(2))
	s.reportImages(corev1.ConditionTrue, "", "app:1")
	s.finish()
	old := s.uids()
	s.changeSet(useImage("app:2"))
	s.finish()
	s.mustAllBeReady(old)
	if got := s.askedToPull(); got["n1"] != "app:2" || got["n2"] != "app:2" {
		t.Errorf("nodes are asked to pull %v, want app:2 on both", got)
	}
	rollout := object.KindOf(s.set()).Workload.Rollout(s.set())
	if !strings.Contains(rollout.WaitingFor, "image app:2 is not yet on node n") {
		t.Errorf("the rollout awaits %q", rollout.WaitingFor)
	}
	s.reportImages(corev1.ConditionTrue, "", "app:1", "app:2")
	s.finish()
	if got, want := s.podSummary(), "0:2 1:2"; got != want {
		t.Errorf("Pods are %s, want %s", got, want)
	}
}

func TestStatefulSetFailsAtProgressDeadline(t *testing.T) {
	s := newSetSim(t, statefulSetOf(2))
	s.stuck = broken
	s.finish()
	s.changeSet(useImage("app:bad"))
	s.finish()
	failed := func() string { return object.KindOf(s.set()).Workload.Rollout(s.set()).Failed }
	s.now = s.now.Add(object.ProgressDeadline - time.Second)
	s.finish()
	if failed() != "" {
		t.Errorf("the rollout failed early: %s", failed())
	}
	s.now = s.now.Add(time.Second)
	s.finish()
	if failed() != object.MissedDeadline {
		t.Errorf("Failed is %q after the deadline", failed())
	}
	s.changeSet(useImage("app:3"))
	s.finish()
	if failed() != "" || s.podSummary() != "0:3 1:3" {
		t.Errorf("Failed is %q after a good commit; Pods are %s", failed(), s.podSummary())
	}
}

func TestStatefulSetClaimRetentionPolicy(t *testing.T) {
	type policy = appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy
	const keep = appsv1.RetainPersistentVolumeClaimRetentionPolicyType
	const erase = appsv1.DeletePersistentVolumeClaimRetentionPolicyType
	for name, tc := range map[string]struct {
		policy *policy
		kept   string // who owns the claim of a Pod that stays
		scaled string // who owns the claim of a surplus Pod
	}{
		"no policy":       {nil, "StatefulSet", "StatefulSet"},
		"keep":            {&policy{WhenDeleted: keep, WhenScaled: keep}, "", ""},
		"delete together": {&policy{WhenDeleted: erase, WhenScaled: erase}, "StatefulSet", "Pod"},
		"delete scaled":   {&policy{WhenDeleted: keep, WhenScaled: erase}, "", "Pod"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSetSim(t, statefulSetOf(2))
			s.finish()
			s.changeSet(func(spec *appsv1.StatefulSetSpec) {
				spec.PersistentVolumeClaimRetentionPolicy = tc.policy
				spec.Replicas = new(int32(1))
			})
			s.finish()
			if kept, scaled := s.ownerOfClaim(0), s.ownerOfClaim(1); kept != tc.kept || scaled != tc.scaled {
				t.Errorf("the claims belong to %q and %q, want %q and %q", kept, scaled, tc.kept, tc.scaled)
			}
		})
	}
}

// ownerOfClaim returns the kind of the owner of an ordinal's claim.
func (s *sim) ownerOfClaim(ordinal int) string {
	key := state.Key{Namespace: "default", Name: fmt.Sprint("disk-db-", ordinal)}
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](s.store.View(), key)
	if !ok {
		s.t.Fatalf("there is no claim %s", key)
	}
	if ref := metav1.GetControllerOf(claim); ref != nil {
		return ref.Kind
	}
	return ""
}

func TestStatefulSetWaitsForTerminatingClaim(t *testing.T) {
	s := newSetSim(t, statefulSetOf(1))
	s.finish()
	key := state.Key{Namespace: "default", Name: "disk-db-0"}
	statetest.Update(t, s.store, func(tx *state.Txn) {
		claim, _ := state.Get[*corev1.PersistentVolumeClaim](tx, key)
		dying := claim.DeepCopy()
		dying.DeletionTimestamp = new(metav1.Now())
		tx.Update(dying)
		podcontrol.Delete(tx, s.pods()[0], s.now)
	})
	s.finish()
	message := object.KindOf(s.set()).Workload.Rollout(s.set()).Message
	if s.podSummary() != "" || !strings.Contains(message, key.Name) {
		t.Errorf("Pods are %q and the message is %q, want none and the claim's name", s.podSummary(), message)
	}
	remove := func(tx *state.Txn) {
		claim, _ := state.Get[*corev1.PersistentVolumeClaim](tx, key)
		tx.Delete(claim)
	}
	statetest.Update(t, s.store, remove)
	s.finish()
	if got, want := s.podSummary(), "0:1"; got != want {
		t.Fatalf("Pods are %s after the claim is gone, want %s", got, want)
	}
	statetest.Update(t, s.store, remove)
	s.finish()
	if _, ok := state.Get[*corev1.PersistentVolumeClaim](s.store.View(), key); ok {
		t.Error("the claim was recreated under a running Pod, which has the old volume")
	}
}

func TestStatefulSetRecreatesClaimOfUnscheduledPod(t *testing.T) {
	s := newSetSim(t, statefulSetOf(1))
	key := state.Key{Namespace: "default", Name: "db"}
	claim := state.Key{Namespace: "default", Name: "disk-db-0"}
	s.reconcile("statefulset", key)
	statetest.Update(t, s.store, func(tx *state.Txn) {
		made, _ := state.Get[*corev1.PersistentVolumeClaim](tx, claim)
		tx.Delete(made)
	})
	s.reconcile("statefulset", key)
	if _, ok := state.Get[*corev1.PersistentVolumeClaim](s.store.View(), claim); !ok {
		t.Error("the claim is missing, so the Pod can never start")
	}
}

// This happens, for example, when an agent evicts a Pod that uses too much disk space.
func TestStatefulSetReplacesFailedPod(t *testing.T) {
	s := newSetSim(t, statefulSetOf(2))
	s.finish()
	before := s.uids()
	statetest.Update(t, s.store, func(tx *state.Txn) {
		ended := s.pods()[0].DeepCopy()
		ended.Status = corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}
		tx.SetStatus(ended)
	})
	s.finish()
	if after := s.uids(); s.podSummary() != "0:1 1:1" || cmp.Equal(before, after) {
		t.Errorf("Pods are %s, with the uids %v, before %v", s.podSummary(), after, before)
	}
}

func TestStatefulSetWaitsForMinReadySeconds(t *testing.T) {
	set := statefulSetOf(2)
	set.Spec.MinReadySeconds = 30
	s := newSetSim(t, set)
	s.finish()
	if got := s.podSummary(); got != "0:1" ||
		s.set().Status.AvailableReplicas != 0 || s.set().Status.ReadyReplicas != 1 {
		t.Errorf("Pods are %s before minReadySeconds has passed, status %+v", got, s.set().Status)
	}
	s.now = s.now.Add(30 * time.Second)
	s.finish()
	if got := s.podSummary(); got != "0:1 1:1" || s.set().Status.AvailableReplicas != 1 {
		t.Errorf("Pods are %s after 30 seconds, status %+v", got, s.set().Status)
	}
}

func TestStatefulSetExpandsClaims(t *testing.T) {
	asks := func(size string) func(*appsv1.StatefulSetSpec) {
		return func(spec *appsv1.StatefulSetSpec) {
			requests := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
			spec.VolumeClaimTemplates[0].Spec.Resources.Requests = requests
		}
	}
	set := statefulSetOf(1)
	asks("1Gi")(&set.Spec)
	s := newSetSim(t, set)
	s.finish()
	before := s.uids()
	s.changeSet(asks("2Gi"))
	s.finish()
	key := state.Key{Namespace: "default", Name: "disk-db-0"}
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](s.store.View(), key)
	if got := claim.Spec.Resources.Requests.Storage().String(); got != "2Gi" || !cmp.Equal(before, s.uids()) {
		t.Errorf("the claim asks for %s, want 2Gi, and the Pod still to run", got)
	}
}
