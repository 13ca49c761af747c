package recovery

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	volumecontroller "github.com/mainstay-cluster/mainstay/controllers/volume"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/server/leader"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// volumeSim is a cluster on a fake clock, with all controllers, the scheduler, and nodes that store data.
type volumeSim struct {
	t           *testing.T
	store       *state.Store
	now         time.Time
	unreachable map[string]bool                    // nodes that do not report
	disks       map[string]corev1.PersistentVolume // the volumes stored on the nodes, by name
}

func newVolumeSim(t *testing.T, nodes ...string) *volumeSim {
	e := &volumeSim{
		t:           t,
		now:         time.Now(),
		unreachable: map[string]bool{},
		disks:       map[string]corev1.PersistentVolume{},
	}
	e.resetStore(nodes...)
	return e
}

// resetStore gives the cluster an empty store.
func (e *volumeSim) resetStore(nodes ...string) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	kube.Default(cluster)
	cluster.Status.Level = object.Level
	e.store = statetest.New(e.t, cluster)
	for _, name := range nodes {
		statetest.Put(e.t, e.store, readyNode(name))
	}
}

func readyNode(name string) *corev1.Node {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	node.Spec.PodCIDR = "10.244.0.0/24"
	node.Status.Allocatable = corev1.ResourceList{corev1.ResourcePods: resource.MustParse("10")}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	return node
}

// commit activates manifests, and lets the cluster come to rest.
func (e *volumeSim) commit(manifests ...string) {
	e.t.Helper()
	e.activate(manifests...)
	e.settle()
}

func (e *volumeSim) activate(manifests ...string) {
	e.t.Helper()
	var desired []plan.Desired
	for i, text := range manifests {
		desired = append(desired, plantest.Desired(e.t, fmt.Sprintf("%d.yaml", i), text))
	}
	slices.SortStableFunc(desired, func(a, b plan.Desired) int { // plan.Compute wants each kind together
		return strings.Compare(a.Kind.Resource, b.Kind.Resource)
	})
	statetest.Update(e.t, e.store, func(tx *state.Txn) {
		p, problems := plan.Compute(desired, gitsync.PlanRules, tx)
		if len(problems) > 0 {
			e.t.Fatal(problems)
		}
		plan.Apply(tx, p, plan.Commit{Hash: "abc"}, e.now)
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Status.Revision = "abc"
		tx.SetStatus(cluster)
	})
}

// settle runs controllers, scheduler and nodes until nothing changes.
func (e *volumeSim) settle() {
	e.t.Helper()
	for before := state.Version(0); e.store.View().Version != before; {
		before = e.store.View().Version
		if err := engine.RunUntilIdle(e.t.Context(), e.store, leader.Controllers(nil), e.now); err != nil {
			e.t.Fatal(err)
		}
		statetest.Update(e.t, e.store, func(tx *state.Txn) { sched.Bind(tx, e.now) })
		statetest.Update(e.t, e.store, e.runNodes)
		// Warnings pass immediately, so the deadline decides.
		statetest.Update(e.t, e.store, func(tx *state.Txn) { volumecontroller.Expire(tx, 7*day, e.now) })
	}
}

// runNodes simulates the nodes: it starts and stops Pods, stores their volumes, and deletes volumes on request.
func (e *volumeSim) runNodes(tx *state.Txn) {
	for _, pod := range slices.Collect(state.List[*corev1.Pod](tx, "")) {
		switch {
		case pod.Spec.NodeName == "" || e.unreachable[pod.Spec.NodeName]:
		case pod.DeletionTimestamp != nil:
			tx.Delete(pod)
		default:
			running := pod.DeepCopy()
			running.Status.Phase = corev1.PodRunning
			ready := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionTrue}
			running.Status.Conditions = []corev1.PodCondition{ready}
			tx.SetStatus(running)
		}
	}
	for _, volume := range slices.Collect(state.List[*corev1.PersistentVolume](tx, "")) {
		node := provision.VolumeNode(volume)
		switch {
		case e.unreachable[node]:
		case volume.Annotations[provision.EraseAnnotation] == "true":
			delete(e.disks, volume.Name)
			volumes.MarkErased(tx, volume, node)
		case volume.Status.Phase == corev1.VolumeBound:
			e.disks[volume.Name] = *volume
		}
	}
}

// register lets a node join the store, with the data that it has.
func (e *volumeSim) register(name string) {
	e.t.Helper()
	req := nodeproto.Registration{Cluster: "home", Node: readyNode(name), Address: name + ":7444"}
	for _, disk := range e.disks {
		if provision.VolumeNode(&disk) == name {
			req.Volumes = append(req.Volumes, disk)
		}
	}
	a := apiserver.New(apiserver.Config{Store: e.store, Log: slog.New(slog.DiscardHandler)})
	ctx := e.t.Context()
	go func() { _ = a.Run(ctx) }()
	body, _ := json.Marshal(req)
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, nodeproto.PathRegister, bytes.NewReader(body))
	subject := pkix.Name{CommonName: name, Organization: []string{auth.GroupNodes}}
	chain := []*x509.Certificate{{Subject: subject}}
	r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain}}
	w := httptest.NewRecorder()
	if a.ServeHTTP(w, r); w.Code != http.StatusOK {
		e.t.Fatalf("register %s: %d %s", name, w.Code, w.Body)
	}
}

// volumeOf returns the volume that a claim in namespace shop is bound to, nil if there is none.
func (e *volumeSim) volumeOf(claim string) *corev1.PersistentVolume {
	view := e.store.View()
	c, ok := state.Get[*corev1.PersistentVolumeClaim](view, state.Key{Namespace: "shop", Name: claim})
	if !ok {
		return nil
	}
	return volumes.BoundVolume(view, c)
}

// data lists the volumes stored on the nodes.
func (e *volumeSim) data() []string { return slices.Sorted(maps.Keys(e.disks)) }

const (
	shop = `{apiVersion: v1, kind: Namespace, metadata: {name: shop}}`
	// a commit cannot be empty
	anchor = `{apiVersion: v1, kind: ConfigMap, metadata: {name: anchor, namespace: default}}`
	claim  = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: shop},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	database = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: db, namespace: shop}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: db, image: 'db:1'}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]`
)

// queue makes the claim data-queue-0, which no manifest names.
const queue = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: queue, namespace: shop}
spec:
  serviceName: queue
  selector: {matchLabels: {app: queue}}
  template:
    metadata: {labels: {app: queue}}
    spec: {containers: [{name: queue, image: 'queue:1', volumeMounts: [{name: data, mountPath: /data}]}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}`

const day = 24 * time.Hour

// P13: whatever a commit removes, the data is kept for as long as the repository specifies, and a revert brings it
// back.
func TestVolumeDataOutlivesItsManifests(t *testing.T) {
	for name, tc := range map[string]struct {
		claim          string
		declared, left []string
	}{
		"the claim and its workload": {"data", []string{claim, database}, []string{shop}},
		"the namespace":              {"data", []string{claim, database}, nil},
		"the workload":               {"data", []string{claim, database}, []string{shop, claim}},
		"a StatefulSet":              {"data-queue-0", []string{queue}, []string{shop}},
		"a StatefulSet's namespace":  {"data-queue-0", []string{queue}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			e := newVolumeSim(t, "n1", "n2")
			all := append([]string{anchor, shop}, tc.declared...)
			e.commit(all...)
			before := e.volumeOf(tc.claim)
			if before == nil || !slices.Equal(e.data(), []string{before.Name}) {
				t.Fatalf("data %v of volume %v", e.data(), before)
			}
			e.commit(append([]string{anchor}, tc.left...)...)
			e.now = e.now.Add(provision.DefaultKeepVolumes - day)
			e.settle()
			if !slices.Equal(e.data(), []string{before.Name}) {
				t.Fatalf("the data is gone a day too early")
			}
			e.commit(all...)
			if after := e.volumeOf(tc.claim); after == nil || after.Name != before.Name {
				t.Fatalf("after the revert the claim has volume %v, want %s", after, before.Name)
			}
			e.now = e.now.Add(10 * provision.DefaultKeepVolumes)
			e.settle()
			if !slices.Equal(e.data(), []string{before.Name}) {
				t.Error("data that is in use again was deleted")
			}
		})
	}
}

// P13: a StatefulSet that comes back makes no claims for the Pods that it had scaled down.
func TestRevertKeepsDataOfScaledDownStatefulSet(t *testing.T) {
	paused := queue + "\n  replicas: 0"
	e := newVolumeSim(t, "n1")
	e.commit(anchor, shop, queue)
	before := e.volumeOf("data-queue-0")
	e.commit(anchor, shop, paused)
	e.commit(anchor, shop)
	e.commit(anchor, shop, paused)
	e.now = e.now.Add(2 * provision.DefaultKeepVolumes)
	e.settle()
	if got := e.data(); !slices.Equal(got, []string{before.Name}) {
		t.Errorf("data %v, want %s", got, before.Name)
	}
}

func TestReleasedVolumeIsDeletedAfterRetention(t *testing.T) {
	e := newVolumeSim(t, "n1")
	settings := `{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: home}, spec: {keepVolumes: 48h}}`
	e.commit(anchor, settings, shop, claim, database)
	e.commit(anchor, settings, shop)
	if got := e.data(); len(got) != 1 {
		t.Fatalf("data %v", got)
	}
	e.now = e.now.Add(2*day + time.Second)
	e.settle()
	if got := e.data(); len(got) > 0 {
		t.Errorf("data %v is still there", got)
	}
	if n := state.Len[*corev1.PersistentVolume](e.store.View()); n > 0 {
		t.Errorf("%d volumes are still known", n)
	}
}

// A Pod on an unreachable node may still write.
func TestVolumeInUseIsNotDeleted(t *testing.T) {
	e := newVolumeSim(t, "n1")
	e.commit(anchor, shop, claim, database)
	e.unreachable["n1"] = true
	e.commit(anchor, shop)
	got, ok := state.Get[*corev1.PersistentVolumeClaim](e.store.View(), state.Key{Namespace: "shop", Name: "data"})
	if !ok || got.DeletionTimestamp == nil {
		t.Fatalf("the claim of a Pod that may run is %v, want terminating", got)
	}
	statetest.Update(t, e.store, func(tx *state.Txn) {
		if !volumes.DeleteData(tx, state.KeyOf(got), "c0ffee", e.now) {
			t.Error("there is no data to delete")
		}
	})
	e.settle()
	volume := e.volumeOf("data")
	if volume == nil || volume.Annotations[provision.EraseAnnotation] != "" {
		t.Fatalf("the volume in use is %+v", volume)
	}
	statetest.Update(t, e.store, func(tx *state.Txn) { // it does not matter what deletes the claim
		left, _ := state.Get[*corev1.PersistentVolumeClaim](tx, state.KeyOf(got))
		tx.Delete(left)
	})
	e.settle()
	for volume := range state.List[*corev1.PersistentVolume](e.store.View(), "") {
		if volume.Annotations[provision.EraseAnnotation] != "" {
			t.Error("the node is told to delete data that its Pod may still use")
		}
	}
	e.unreachable["n1"] = false
	e.settle()
	if got := e.data(); len(got) > 0 {
		t.Errorf("data %v is still there, though its Pod has ended", got)
	}
}

// The Pod that returns must find an empty volume, and the data must be gone.
func TestStatefulSetGetsEmptyVolumeAfterDataDeletion(t *testing.T) {
	e := newVolumeSim(t, "n1")
	e.commit(anchor, shop, queue)
	before := e.volumeOf("data-queue-0")
	statetest.Update(t, e.store, func(tx *state.Txn) {
		if !volumes.DeleteData(tx, state.Key{Namespace: "shop", Name: "data-queue-0"}, "c0ffee", e.now) {
			t.Fatal("there is no data to delete")
		}
	})
	e.settle()
	if got := e.data(); !slices.Equal(got, []string{before.Name}) {
		t.Fatalf("while the Pod runs, its node has %v, want %s", got, before.Name)
	}
	statetest.Update(t, e.store, func(tx *state.Txn) {
		pod, _ := state.Get[*corev1.Pod](tx, state.Key{Namespace: "shop", Name: "queue-0"})
		tx.Update(podstatus.MarkTerminating(pod, e.now))
	})
	e.settle()
	after := e.volumeOf("data-queue-0")
	if after == nil || after.Name == before.Name {
		t.Fatalf("the new claim has volume %v, want a new one", after)
	}
	if got := e.data(); !slices.Equal(got, []string{after.Name}) {
		t.Errorf("the node has %v, want only %s", got, after.Name)
	}
}

// The claim is deleted only after its Pod has stopped, and the revert recreates it immediately.
func TestRevertFindsDataWithZeroRetention(t *testing.T) {
	settings := `{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: home}, spec: {keepVolumes: 0s}}`
	for name, tc := range map[string]struct {
		claim    string
		declared []string
	}{
		"of a claim":       {"data", []string{claim, database}},
		"of a StatefulSet": {"data-queue-0", []string{queue}},
	} {
		t.Run(name, func(t *testing.T) {
			e := newVolumeSim(t, "n1")
			all := append([]string{anchor, settings, shop}, tc.declared...)
			e.commit(all...)
			before := e.volumeOf(tc.claim)
			e.unreachable["n1"] = true
			e.commit(anchor, settings, shop)
			e.commit(all...)
			e.unreachable["n1"] = false
			e.settle()
			e.now = e.now.Add(day)
			e.settle()
			if after := e.volumeOf(tc.claim); after == nil || after.Name != before.Name {
				t.Errorf("the claim has another volume than %s", before.Name)
			}
		})
	}
}

// A claim that Pods of a rebuilt cluster use may have data on a node that has not come back.
func TestRebuildFindsVolumeData(t *testing.T) {
	e := newVolumeSim(t, "n1", "n2")
	declared := []string{anchor, shop, claim, database, `{apiVersion: v1, kind: Node, metadata: {name: n1}}`,
		`{apiVersion: v1, kind: Node, metadata: {name: n2}}`}
	e.commit(declared...)
	before := e.volumeOf("data")
	home := provision.VolumeNode(before)
	other := map[string]string{"n1": "n2", "n2": "n1"}[home]

	e.resetStore()
	statetest.Update(t, e.store, func(tx *state.Txn) {
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Status.Conditions = []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}}
		tx.SetStatus(cluster)
	})
	e.register(other)
	e.activate(declared...)
	statetest.Update(t, e.store, func(tx *state.Txn) { // as if the wait for nodes had timed out
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Status.Conditions[0].Status = metav1.ConditionFalse
		cluster.Status.Conditions[0].LastTransitionTime = metav1.NewTime(time.Now().Add(time.Second))
		tx.SetStatus(cluster)
	})
	e.settle()
	if volume := e.volumeOf("data"); volume != nil {
		t.Fatalf("the claim got the empty volume %s on %s, while its data is on %s", volume.Name, other, home)
	}
	if why := pendingReason(e.store); !strings.Contains(why, "Claim data is waiting for node "+home) {
		t.Errorf("the Pod says %q", why)
	}
	e.register(home)
	e.settle()
	if after := e.volumeOf("data"); after == nil || after.Name != before.Name {
		t.Errorf("the claim has volume %v, want %s", after, before.Name)
	}
}

func pendingReason(store *state.Store) string {
	for pod := range state.List[*corev1.Pod](store.View(), "") {
		return podstatus.PodCondition(pod, corev1.PodScheduled).Message
	}
	return "there is no Pod"
}

// The snapshot shows the data as released. Its retention has expired, but the claim may have come back since.
func TestRestoreDeletesNoVolumeData(t *testing.T) {
	e := newVolumeSim(t, "n1")
	settings := `{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: home}, spec: {keepVolumes: 0s}}`
	e.commit(anchor, shop, claim, database)
	before := e.volumeOf("data")
	e.commit(anchor, shop)
	e.now = e.now.Add(2 * provision.DefaultKeepVolumes)
	statetest.Update(t, e.store, func(tx *state.Txn) {
		if err := dropObservedState(tx, e.now); err != nil {
			t.Fatal(err)
		}
	})
	e.register("n1")
	e.commit(anchor, settings, shop) // a StatefulSet, for example, makes its claims later
	if !slices.Equal(e.data(), []string{before.Name}) {
		t.Fatal("the data is gone")
	}
	e.commit(anchor, settings, shop, claim, database)
	if after := e.volumeOf("data"); after == nil || after.Name != before.Name {
		t.Errorf("the claim has volume %v, want %s", after, before.Name)
	}
}

// job has an ephemeral volume, whose claim is called job-tmp.
const job = `{apiVersion: v1, kind: Pod, metadata: {name: job, namespace: shop}, spec: {
  containers: [{name: main, image: 'job:1'}], volumes: [{name: tmp, ephemeral: {volumeClaimTemplate: {spec: {
  accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}]}}`

// P13: an ephemeral volume neither reuses nor deletes the data of an earlier claim with the same name.
func TestEphemeralVolumeIgnoresReleasedData(t *testing.T) {
	const lasting = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: job-tmp, namespace: shop},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	e := newVolumeSim(t, "n1")
	e.commit(anchor, shop, lasting, strings.Replace(database, "claimName: data", "claimName: job-tmp", 1))
	before := e.volumeOf("job-tmp")
	e.commit(anchor, shop)
	e.commit(anchor, shop, job)
	e.commit(anchor, shop)
	if got := e.data(); !slices.Equal(got, []string{before.Name}) {
		t.Errorf("data %v, want %s", got, before.Name)
	}
}

// The data of an ephemeral volume is deleted with its Pod, and never earlier.
func TestEphemeralVolumeIsDeletedWithItsPod(t *testing.T) {
	e := newVolumeSim(t, "n1")
	e.commit(anchor, shop, job)
	if volume := e.volumeOf("job-tmp"); volume == nil || len(e.data()) != 1 {
		t.Fatalf("volume %v, data %v", volume, e.data())
	}
	e.commit(anchor, shop)
	if got := e.data(); len(got) > 0 {
		t.Errorf("data %v is still there", got)
	}
}
