package volumes_test

import (
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func inPhase(phase corev1.PodPhase) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Status.Phase = phase }
}

func TestClaimInUseIsProtected(t *testing.T) {
	runs := []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	for name, tc := range map[string]struct {
		pod  *corev1.Pod
		want bool
	}{
		"no Pod":                 {testPod(func(p *corev1.Pod) { p.Spec.Volumes = nil }), false},
		"a Pod without a node":   {testPod(func(p *corev1.Pod) { p.Spec.NodeName = "" }), false},
		"a Pod that runs":        {testPod(inPhase(corev1.PodRunning)), true},
		"a Pod without a status": {testPod(), true},
		"a finished Pod":         {testPod(inPhase(corev1.PodSucceeded)), false},
		"an evicted Pod whose container still runs": {
			testPod(inPhase(corev1.PodFailed), func(p *corev1.Pod) { p.Status.ContainerStatuses = runs }), true,
		},
		"an evicted Pod whose init container still runs": {
			testPod(inPhase(corev1.PodFailed), func(p *corev1.Pod) { p.Status.InitContainerStatuses = runs }), true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, testClaim("data"), tc.pod)
			for _, at := range []time.Time{now, now.Add(time.Hour)} { // the second time changes nothing
				statetest.Update(t, s, func(tx *state.Txn) {
					if claim, ok := state.Get[*corev1.PersistentVolumeClaim](tx, dataKey); ok {
						volumes.RemoveClaim(tx, claim, at)
					}
				})
			}
			left := get[*corev1.PersistentVolumeClaim](s, "shop", "data")
			if (left != nil) != tc.want {
				t.Fatalf("the claim is %v, want it to stay: %v", left, tc.want)
			}
			if left != nil && !left.DeletionTimestamp.Time.Equal(now) {
				t.Errorf("the claim is being deleted since %v, want %v", left.DeletionTimestamp, now)
			}
		})
	}
}

func TestBoundVolumeIsProtected(t *testing.T) {
	s := newStore(t, testClaim("data", withVolumeName("disk")), testVolume("disk"), testVolume("spare"))
	for _, at := range []time.Time{now, now.Add(time.Hour)} {
		statetest.Update(t, s, func(tx *state.Txn) {
			for _, volume := range slices.Collect(state.List[*corev1.PersistentVolume](tx, "")) {
				volumes.RemoveVolume(tx, volume, at)
			}
		})
	}
	if spare := get[*corev1.PersistentVolume](s, "", "spare"); spare != nil {
		t.Error("a volume that no claim has is still there")
	}
	disk := get[*corev1.PersistentVolume](s, "", "disk")
	if disk == nil || disk.DeletionTimestamp == nil || !disk.DeletionTimestamp.Time.Equal(now) {
		t.Errorf("the volume of a claim is %v, want it to be terminating since %v", disk, now)
	}
}

// P13: only data that Mainstay provisioned and the repository no longer declares can be deleted.
func TestDeleteDataRequiresUndeclaredProvisionedVolume(t *testing.T) {
	going := testClaim("data", func(c *corev1.PersistentVolumeClaim) { c.DeletionTimestamp = &metav1.Time{Time: now} })
	for name, tc := range map[string]struct {
		volume  []changeVolume
		objects []object.Object
		want    bool
		claim   string // what becomes of the claim
	}{
		"of a claim that is gone":     {want: true, claim: "gone"},
		"of a claim of a StatefulSet": {objects: []object.Object{testClaim("data")}, want: true, claim: "gone"},
		"of a claim in use": {
			objects: []object.Object{testClaim("data"), testPod()},
			want:    true,
			claim:   "terminating",
		},
		"of a terminating claim": {objects: []object.Object{going, testPod()}, want: true, claim: "terminating"},
		"of a declared claim": {
			objects: []object.Object{testClaim("data"), sourceOfClaim("data")},
			claim:   "there",
		},
		"of a claim declared again":  {objects: []object.Object{going, sourceOfClaim("data")}, claim: "terminating"},
		"of a claim about to return": {objects: []object.Object{sourceOfClaim("data")}, claim: "gone"},
		"of another claim":           {volume: []changeVolume{releasedBy("shop", "other")}, claim: "gone"},
		"of a declared volume":       {volume: []changeVolume{declared, releasedBy("shop", "data")}, claim: "gone"},
		"that is being deleted":      {volume: []changeVolume{terminating}, claim: "gone"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, append(tc.objects, testVolume("disk", tc.volume...))...)
			statetest.Update(t, s, func(tx *state.Txn) {
				if got := volumes.DeleteData(tx, dataKey, "", now); got != tc.want {
					t.Errorf("deleted = %v, want %v", got, tc.want)
				}
			})
			until, expired := volumes.KeptUntil(get[*corev1.PersistentVolume](s, "", "disk"))
			if expired != tc.want || expired && !until.Equal(now) {
				t.Errorf("the data is kept until %v (%v)", until, expired)
			}
			claim := "there"
			if c := get[*corev1.PersistentVolumeClaim](s, "shop", "data"); c == nil {
				claim = "gone"
			} else if c.DeletionTimestamp != nil {
				claim = "terminating"
			}
			if claim != tc.claim {
				t.Errorf("the claim is %s, want %s", claim, tc.claim)
			}
		})
	}
}

// A StatefulSet recreates the claim before any controller has seen the volume.
func TestDeletedDataIsNeverRebound(t *testing.T) {
	s := newStore(t, testClaim("data", withVolumeName("disk")), testVolume("disk"))
	statetest.Update(t, s, func(tx *state.Txn) {
		if !volumes.DeleteData(tx, dataKey, "", now) {
			t.Fatal("there is no data to delete")
		}
	})
	for name, claim := range map[string]*corev1.PersistentVolumeClaim{
		"by its name":       testClaim("data"),
		"naming the volume": testClaim("data", withVolumeName("disk")),
	} {
		if got := volumes.ReservedVolume(s.View(), claim); got != nil {
			t.Errorf("a new claim rebinds it %s", name)
		}
	}
}

func TestClaimIsOrphanedAfterLastOwner(t *testing.T) {
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db", UID: "db"}}
	s := newStore(t, set)
	there := metav1.OwnerReference{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", UID: "db"}
	gone := metav1.OwnerReference{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", UID: "one before"}
	unknown := metav1.OwnerReference{APIVersion: "example.com/v1", Kind: "Database", Name: "db", UID: "db"}
	for name, tc := range map[string]struct {
		owners []metav1.OwnerReference
		want   bool
	}{
		"never had one":       {nil, false},
		"has one":             {[]metav1.OwnerReference{there}, false},
		"all are gone":        {[]metav1.OwnerReference{gone}, true},
		"one is left":         {[]metav1.OwnerReference{gone, there}, false},
		"one may still exist": {[]metav1.OwnerReference{gone, unknown}, false},
	} {
		t.Run(name, func(t *testing.T) {
			claim := testClaim("data", func(c *corev1.PersistentVolumeClaim) { c.OwnerReferences = tc.owners })
			if got := tables.AllOwnersDeleted(s.View(), claim); got != tc.want {
				t.Errorf("ownerless = %v, want %v", got, tc.want)
			}
		})
	}
}

// The claim may have come back since the snapshot was made.
func TestRestoredVolumeResetsRetention(t *testing.T) {
	kept := annotated(provision.KeptUntilAnnotation, "2029-01-01T00:00:00Z")
	ordered := annotated(provision.EraseAnnotation, "true")
	s := newStore(t, testVolume("disk", kept, ordered), testVolume("free", declared))
	statetest.Update(t, s, func(tx *state.Txn) {
		for _, volume := range slices.Collect(state.List[*corev1.PersistentVolume](tx, "")) {
			volumes.ResetClaim(tx, volume)
		}
	})
	disk := get[*corev1.PersistentVolume](s, "", "disk")
	if until, ok := volumes.KeptUntil(disk); ok {
		t.Errorf("the volume is kept only until %s", until)
	}
	if disk.Annotations[provision.EraseAnnotation] != "" {
		t.Error("an order from before the snapshot deletes the data")
	}
	if ref := disk.Spec.ClaimRef; ref.Name != "data" || ref.UID != "" {
		t.Errorf("the volume is for %v, want any claim of its name", ref)
	}
}

func TestSharedVolumeIsDeletedAfterLastNode(t *testing.T) {
	s := newStore(t, testVolume("disk", shared, annotated(provision.NodesAnnotation, "n1,n2,n3")))
	for _, tc := range []struct{ node, want string }{{"n2", "n1,n3"}, {"n2", "n1,n3"}, {"n1", "n3"}, {"n3", ""}} {
		statetest.Update(t, s, func(tx *state.Txn) {
			volume, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "disk"})
			volumes.MarkErased(tx, volume, tc.node)
		})
		left := ""
		if volume := get[*corev1.PersistentVolume](s, "", "disk"); volume != nil {
			left = volume.Annotations[provision.NodesAnnotation]
		}
		if left != tc.want {
			t.Errorf("after %s the volume is on %q, want %q", tc.node, left, tc.want)
		}
	}
}

// A node that joins after the recovery cannot have data from before.
func TestAwaitedNodesAfterRebuild(t *testing.T) {
	node := func(name string, created time.Time, cidr string) *corev1.Node {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, CreationTimestamp: metav1.NewTime(created)}}
		n.Spec.PodCIDR = cidr
		return n
	}
	nodes := []object.Object{
		node("away", now.Add(-time.Hour), ""),
		node("back", now.Add(-time.Hour), "10.0.0.0/24"),
		node("later", now.Add(time.Hour), ""),
	}
	for name, tc := range map[string]struct {
		condition metav1.Condition
		want      []string
	}{
		"never rebuilt": {metav1.Condition{Type: "Ready", Status: metav1.ConditionTrue}, nil},
		"recovering": {
			metav1.Condition{Type: object.Recovering, Status: metav1.ConditionTrue}, []string{"away", "later"},
		},
		"recovered": {metav1.Condition{
			Type:               object.Recovering,
			Status:             metav1.ConditionFalse,
			LastTransitionTime: metav1.NewTime(now),
		}, []string{"away"}},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
			cluster.Status.Conditions = []metav1.Condition{tc.condition}
			s := newStore(t, append(nodes, cluster)...)
			if got := volumes.AwaitedNodes(s.View()); !slices.Equal(got, tc.want) {
				t.Errorf("awaited nodes %v, want %v", got, tc.want)
			}
		})
	}
	if got := volumes.AwaitedNodes(newStore(t, nodes...).View()); got != nil {
		t.Errorf("a store without a cluster awaits %v", got)
	}
}
