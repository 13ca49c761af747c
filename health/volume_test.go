package health

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// claimFixture is the StatefulSet shop/db, whose Pod uses a claim of 1Gi on the node n1. A nil object does not exist.
type claimFixture struct {
	now    time.Time
	claim  *corev1.PersistentVolumeClaim
	volume *corev1.PersistentVolume
	pod    *corev1.Pod
	set    *appsv1.StatefulSet
	node   *corev1.Node
}

func storageOf(size string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
}

func newClaimFixture() *claimFixture {
	f := &claimFixture{now: time.Now().Add(time.Hour).Truncate(time.Second)}
	f.set = &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db", UID: "set"}}
	f.set.Spec.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "data"}}}
	f.claim = &corev1.PersistentVolumeClaim{}
	f.claim.ObjectMeta = metav1.ObjectMeta{Namespace: "shop", Name: "data-db-0", UID: "claim"}
	f.claim.Spec.VolumeName, f.claim.Spec.Resources.Requests = "pv", storageOf("1Gi")
	f.claim.Status.Phase, f.claim.Status.Capacity = corev1.ClaimBound, storageOf("1Gi")
	f.volume = &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}
	f.volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	f.volume.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "data-db-0", UID: "claim"}
	f.volume.Spec.NodeAffinity, f.volume.Spec.Capacity = provision.VolumeAffinityFor("n1"), storageOf("1Gi")
	f.pod = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db-0"}}
	f.pod.OwnerReferences = append(f.pod.OwnerReferences,
		*metav1.NewControllerRef(f.set, object.KindOf(f.set).GroupVersionKind))
	f.pod.Spec.NodeName, f.pod.Spec.Volumes = "n1", make([]corev1.Volume, 1)
	f.pod.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data-db-0"}
	f.node = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	f.node.Status.Capacity = corev1.ResourceList{provision.VolumesDisk: resource.MustParse("10Gi")}
	f.node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	return f
}

func (f *claimFixture) view(t *testing.T) state.Reader {
	source := &object.Source{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "statefulsets.db"}}
	source.Spec.Path, source.Spec.Line = "shop/db.yaml", 12
	objects := []object.Object{f.claim, f.set, f.node}
	objects = append(objects, source, provision.LocalClass())
	if f.volume != nil {
		objects = append(objects, f.volume)
	}
	if f.pod != nil {
		objects = append(objects, f.pod)
	}
	return statetest.Run(t, state.New(statetest.Schema(), time.Now), objects...).View()
}

// unbind makes the claim a new one of a class, for which its Pod waits.
func (f *claimFixture) unbind(class string) {
	f.volume, f.pod.Spec.NodeName = nil, ""
	f.claim.Spec.VolumeName, f.claim.Spec.StorageClassName = "", &class
	f.claim.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimPending}
}

// enlarge lets the claim request 2Gi since some time. nodeReason is that of the condition NodeResizeError, if any.
func (f *claimFixture) enlarge(age time.Duration, nodeReason string) {
	f.claim.Spec.Resources.Requests, f.volume.Spec.Capacity = storageOf("2Gi"), storageOf("2Gi")
	f.claim.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{
		Type:               corev1.PersistentVolumeClaimFileSystemResizePending,
		LastTransitionTime: metav1.NewTime(f.now.Add(-age)),
	}}
	if nodeReason != "" {
		f.claim.Status.Conditions = append(f.claim.Status.Conditions, corev1.PersistentVolumeClaimCondition{
			Type:   corev1.PersistentVolumeClaimNodeResizeError,
			Reason: nodeReason,
		})
	}
}

// summarizeCheck returns the state, the reason, the cause and the command of a check.
func summarizeCheck(check Check, visible Filter) string {
	if check.State == Healthy {
		return "Healthy"
	}
	f, _ := NewChecks("", time.Time{}, check).Explain(check.Subject, visible)
	return string(f.State) + " " + f.Reason + ": " + f.Cause + " $ " + f.Command
}

const restartOfDB = "$ mainstay restart statefulset/db -n shop"

func TestClaimHealth(t *testing.T) {
	for name, tc := range map[string]struct {
		change    func(f *claimFixture)
		want, has string // the beginning of the summary, and another part of it
	}{
		"bound": {change: func(*claimFixture) {}, want: "Healthy"},
		"data gone": {
			change: func(f *claimFixture) {
				f.volume.Annotations = map[string]string{provision.MissingAnnotation: "true"}
			},
			want: "Down VolumeMissing", has: "Delete-Volume: shop/data-db-0",
		},
		"volume gone": {
			change: func(f *claimFixture) { f.volume, f.claim.Status.Phase = nil, corev1.ClaimLost },
			want:   "Down VolumeMissing",
		},
		"adopted Pod without data": {
			change: func(f *claimFixture) { f.unbind("local"); f.pod.Spec.NodeName = "n1" },
			want:   "Down VolumeMissing",
		},
		"waits for a Pod":         {change: func(f *claimFixture) { f.unbind("local"); f.pod = nil }, want: "Healthy"},
		"waits for the scheduler": {change: func(f *claimFixture) { f.unbind("local") }, want: "Healthy"},
		"unknown class": {
			change: func(f *claimFixture) { f.unbind("gp2") },
			want:   "Down VolumeUnbound", has: `no StorageClass "gp2"`,
		},
		"no declared volume, and no Pod": {
			change: func(f *claimFixture) { f.unbind(""); f.pod = nil },
			want:   "Degraded VolumeUnbound", has: "no free PersistentVolume",
		},
		"larger than its disk": {
			change: func(f *claimFixture) {
				f.node.Status.Capacity[provision.VolumesDisk] = resource.MustParse("512Mi")
			},
			want: "Degraded VolumeOversized", has: "node n1 has 512Mi",
		},
		"no longer requests more than its disk": {
			change: func(f *claimFixture) { f.volume.Spec.Capacity = storageOf("1Ti") },
			want:   "Healthy",
		},
		"growing": {change: func(f *claimFixture) { f.enlarge(time.Second, "") }, want: "Progressing Resizing"},
		"needs a restart": {
			change: func(f *claimFixture) { f.enlarge(time.Second, "RestartRequired") },
			want:   "Degraded RestartRequired: claim shop/data-db-0 has 1Gi instead of 2Gi", has: restartOfDB,
		},
		"an old agent says nothing": {
			change: func(f *claimFixture) { f.enlarge(resizeTimeout, "") },
			want:   "Degraded RestartRequired", has: restartOfDB,
		},
		"cannot grow without its node": {
			change: func(f *claimFixture) { f.enlarge(resizeTimeout, ""); f.node.Status.Conditions = nil },
			want:   "Degraded ResizeFailed", has: "not ready",
		},
		"resize failed": {
			change: func(f *claimFixture) { f.enlarge(time.Second, "ResizeFailed") },
			want:   "Degraded ResizeFailed", has: "$ mainstay describe",
		},
		"request reverted": {
			change: func(f *claimFixture) {
				f.enlarge(time.Hour, "RestartRequired")
				f.claim.Spec.Resources.Requests = storageOf("1Gi")
			},
			want: "Healthy",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newClaimFixture()
			tc.change(f)
			view := f.view(t)
			claim, _ := state.Get[*corev1.PersistentVolumeClaim](view, state.KeyOf(f.claim))
			v := judgeClaim(&inputs{view: view, now: f.now}, claim)
			if got := summarizeCheck(v.Check, nil); !strings.HasPrefix(got, tc.want) || !strings.Contains(got, tc.has) {
				t.Errorf("got %s\nwant %s … %s", got, tc.want, tc.has)
			}
			if v.Advisory != (v.State == Degraded) || v.State == Progressing && !v.recheckAt.After(f.now) {
				t.Errorf("advisory: %t, next check at %s", v.Advisory, v.recheckAt)
			}
		})
	}
}

func spaceWith(available, total uint64) usage.Space {
	return usage.Space{Capacity: total, Used: total - available, Available: available}
}

func TestVolumeUsageDoesNotFlap(t *testing.T) {
	f := newClaimFixture()
	view := f.view(t)
	var check Check
	for i, step := range []struct {
		freePercent uint64
		want        State
	}{
		{50, Healthy}, {11, Healthy}, {9, Degraded}, {14, Degraded}, {3, Degraded},
		{1, Down}, {4, Down}, {6, Degraded}, {16, Healthy}, {12, Healthy},
	} {
		previous, now := check, f.now.Add(time.Duration(i)*time.Minute)
		used := usage.Volume{Bytes: spaceWith(step.freePercent<<20, 100<<20)}
		check = JudgeVolumeUsage(view, f.claim, used, previous, now)
		if check.State != step.want || check.Advisory != (step.want == Degraded) {
			t.Errorf("with %d%% free: %+v, want %s", step.freePercent, check, step.want)
		}
		if check.State.IsFailing() && check.Since.Equal(now) == (check.State == previous.State) {
			t.Errorf("with %d%% free: since %s", step.freePercent, check.Since)
		}
	}
}

func TestVolumeUsageSaysWhatToDo(t *testing.T) {
	full := usage.Volume{Bytes: spaceWith(0, 1<<30)}
	for want, tc := range map[string]struct {
		used       usage.Volume
		isEnlarged bool
	}{
		"data-db-0 is full → request more than 1Gi of storage in shop/db.yaml:12": {used: full},

		restartOfDB:              {used: full, isEnlarged: true},
		"Down VolumeFull":        {used: usage.Volume{Bytes: spaceWith(500<<10, 11<<20)}},
		"no inodes left":         {used: usage.Volume{Inodes: spaceWith(0, 1000)}},
		"used 95% of its inodes": {used: usage.Volume{Inodes: spaceWith(50, 1000)}},
		"is 99% full":            {used: usage.Volume{Bytes: spaceWith(1<<30, 1<<40)}},

		"free some space on its disk": {used: usage.Volume{Bytes: full.Bytes, Shared: true}},
		"Healthy":                     {}, // some file systems report no numbers
	} {
		f := newClaimFixture()
		if tc.isEnlarged {
			f.enlarge(time.Second, "RestartRequired")
		}
		got := summarizeCheck(JudgeVolumeUsage(f.view(t), f.claim, tc.used, Check{}, f.now), nil)
		if !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

func TestP14FullVolumeHidesItsFileAndWorkload(t *testing.T) {
	onlyClaims := func(r Ref) bool { return r.Kind == kindClaim }
	f := newClaimFixture()
	for range 2 {
		check := JudgeVolumeUsage(f.view(t), f.claim, usage.Volume{Bytes: spaceWith(0, 1<<30)}, Check{}, f.now)
		got := summarizeCheck(check, onlyClaims)
		if !strings.Contains(got, "is full") || strings.Contains(got, "yaml") || strings.Contains(got, "restart") {
			t.Errorf("got %s", got)
		}
		f = newClaimFixture()
		f.enlarge(time.Second, "RestartRequired")
	}
}
