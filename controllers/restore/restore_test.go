package restore_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/restore"
	"github.com/mainstay-cluster/mainstay/controllers/volume"
	"github.com/mainstay-cluster/mainstay/controllers/volumetask"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/sched"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var (
	now  = time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	data = state.Key{Namespace: "default", Name: "data"}
)

// world is a cluster with backups, the nodes n1 and n2, and a new claim default/data that a Pod needs.
type world struct {
	t     *testing.T
	store *state.Store
}

func newWorld(t *testing.T) *world {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "test"}}
	cluster.Spec.Backups = &object.BackupsSpec{Repository: "/backups"}
	cluster.Status = object.ClusterStatus{Revision: "one", Level: object.Level}
	return &world{t, statetest.New(t, cluster, newNode("n1"), newNode("n2"), newClaim("data"), newPod())}
}

func newNode(name string) *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: corev1.NodeStatus{
		Conditions:       []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
		Allocatable:      corev1.ResourceList{corev1.ResourcePods: resource.MustParse("4")},
		DeclaredFeatures: []string{object.FeatureRestic, object.FeatureVolumeTasks},
	}}
}

func newClaim(name string) *corev1.PersistentVolumeClaim {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}
	claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	kube.Default(claim)
	return claim
}

func newPod() *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db"}}
	pod.Spec.Containers = []corev1.Container{{Name: "main", Image: "db:1"}}
	pod.Spec.Volumes = []corev1.Volume{{Name: "v"}}
	pod.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
	kube.Default(pod)
	return pod
}

func edit[T object.Object](w *world, key state.Key, change func(T)) {
	statetest.Update(w.t, w.store, func(tx *state.Txn) {
		stored, ok := state.Get[T](tx, key)
		if !ok {
			panic(fmt.Sprintf("%T %s does not exist", stored, key))
		}
		changed := stored.DeepCopyObject().(T)
		change(changed)
		tx.Update(changed)
		tx.SetStatus(changed)
	})
}

func (w *world) editClaim(change func(*corev1.PersistentVolumeClaim)) { edit(w, data, change) }
func (w *world) editCluster(change func(*object.Cluster))             { edit(w, state.Key{Name: "test"}, change) }

// provision gives a claim a volume on n1.
func (w *world) provision(name string) {
	statetest.Update(w.t, w.store, func(tx *state.Txn) {
		claim, _ := state.Get[*corev1.PersistentVolumeClaim](tx, state.Key{Namespace: "default", Name: name})
		volumes.Provision(tx, claim, "n1", now)
	})
}

func (w *world) claim() *corev1.PersistentVolumeClaim {
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](w.store.View(), data)
	return claim
}

func (w *world) pod() *corev1.Pod {
	pod, _ := state.Get[*corev1.Pod](w.store.View(), state.Key{Namespace: "default", Name: "db"})
	return pod
}

// settle runs the scheduler and the controllers. The scheduler comes first, so that it sees claims without their tasks.
func (w *world) settle() {
	w.t.Helper()
	controllers := append(volume.Controllers(), restore.Controller(), volumetask.Controller(sched.FindNodes))
	for range 2 {
		statetest.Update(w.t, w.store, func(tx *state.Txn) { sched.Bind(tx, now) })
		if err := engine.RunUntilIdle(w.t.Context(), w.store, controllers, now); err != nil {
			w.t.Fatal(err)
		}
	}
}

// report sets the status of the claim's transfer, as its node would.
func (w *world) report(status object.VolumeTaskStatus) {
	key := state.Key{Namespace: "default", Name: object.VolumeTaskName(object.TaskRestore, "data")}
	edit(w, key, func(task *object.VolumeTask) { task.Status = status })
	w.settle()
}

// outcome describes the claim's transfer, or else whether the Pod is scheduled.
func (w *world) outcome() string {
	task := tables.Transfer(w.store.View(), data)
	switch scheduled := w.pod().Spec.NodeName != ""; {
	case task == nil && scheduled:
		return "runs"
	case task == nil:
		return "waits"
	case scheduled:
		return "runs without its data"
	case task.Spec.Restore == nil:
		return "clone"
	case task.Spec.Restore.AllowEmpty:
		return "restore " + task.Spec.Restore.Claim + " or start empty"
	}
	return "restore " + task.Spec.Restore.Claim
}

func (w *world) warnings() (text string) {
	for e := range state.ListBy(w.store.View(), tables.EventsByObject, string(w.claim().UID)) {
		if e.Type == corev1.EventTypeWarning {
			text += e.Reason + ": " + e.Message + "\n"
		}
	}
	return text
}

type step func(*world)

func withoutBackups(w *world) { w.editCluster(func(c *object.Cluster) { c.Spec.Backups = nil }) }
func bound(w *world)          { w.provision("data") }
func settled(w *world)        { w.settle() }
func notFound(w *world)       { w.report(object.VolumeTaskStatus{Error: "no backup", NotFound: true}) }
func targetDown(w *world)     { w.report(object.VolumeTaskStatus{Error: "connection refused"}) }

func optOut(w *world) {
	w.editClaim(func(c *corev1.PersistentVolumeClaim) {
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, object.BackupAnnotation, "false")
	})
}

func withBackup(status object.BackupStatus) step {
	return func(w *world) {
		meta := metav1.ObjectMeta{Namespace: data.Namespace, Name: data.Name}
		statetest.Put(w.t, w.store, &object.Backup{ObjectMeta: meta, Status: status})
	}
}

var listed = withBackup(object.BackupStatus{Snapshots: []object.BackupSnapshot{{ID: "aaaaaaaa"}}})

func withSource(group, kind string) step {
	return func(w *world) {
		w.editClaim(func(c *corev1.PersistentVolumeClaim) {
			c.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: &group, Kind: kind, Name: "original"}
		})
	}
}

var (
	fromClaim  = withSource("", "PersistentVolumeClaim")
	fromBackup = withSource("mainstay.dev", "Backup")
)

func originalBound(w *world) {
	statetest.Put(w.t, w.store, newClaim("original"))
	w.provision("original")
}

func unreachable(w *world) {
	edit(w, state.Key{Name: "n1"}, func(n *corev1.Node) {
		n.Status.Conditions[0].Status, n.Status.Conditions[0].Reason = corev1.ConditionUnknown, "NodeStatusUnknown"
	})
}

func outOfService(w *world) {
	unreachable(w)
	edit(w, state.Key{Name: "n1"}, func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService, Effect: corev1.TaintEffectNoExecute}}
	})
}

func nodeBack(w *world) {
	edit(w, state.Key{Name: "n1"}, func(n *corev1.Node) { n.Spec.Taints, n.Status = nil, newNode("n1").Status })
}

func nodeDeleted(w *world) {
	statetest.Update(w.t, w.store, func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n1"})
		tx.Delete(node)
	})
}

func declaredOutOfService(w *world) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService, Effect: corev1.TaintEffectNoExecute}}
	statetest.Put(w.t, w.store, node)
}

func missing(w *world) {
	edit(w, state.Key{Name: w.claim().Spec.VolumeName}, func(v *corev1.PersistentVolume) {
		metav1.SetMetaDataAnnotation(&v.ObjectMeta, provision.MissingAnnotation, "true")
	})
}

// rebuilt leaves the claim's volume as a node would report it to a new store.
func rebuilt(w *world) {
	edit(w, state.Key{Name: w.claim().Spec.VolumeName}, func(v *corev1.PersistentVolume) { v.Spec.ClaimRef.UID = "" })
	w.editClaim(func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName, c.Status.Phase = "", corev1.ClaimPending })
}

func nodeAwaited(w *world) {
	statetest.Put(w.t, w.store, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n3"}})
	w.editCluster(func(c *object.Cluster) {
		c.Status.Conditions = []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}}
	})
}

func namesOldVolume(w *world) {
	w.editClaim(func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = "pvc-1" })
}

func TestClaimGetsDataBeforeItsPodStarts(t *testing.T) {
	const orEmpty = "restore data or start empty"
	discarded := withBackup(object.BackupStatus{Discarded: true})
	for name, tc := range map[string]struct {
		steps []step
		want  string
	}{
		"new claim":              {nil, orEmpty},
		"no backups":             {[]step{withoutBackups}, "runs"},
		"opted out":              {[]step{optOut}, "runs"},
		"deleted on purpose":     {[]step{discarded}, "runs"},
		"backup is known":        {[]step{listed}, "restore data"},
		"backup becomes known":   {[]step{settled, listed}, "restore data"},
		"target is down":         {[]step{settled, targetDown}, orEmpty},
		"opted out meanwhile":    {[]step{settled, targetDown, optOut}, "runs"},
		"node is awaited":        {[]step{nodeAwaited}, "waits"},
		"volume survived":        {[]step{bound, rebuilt, listed}, "runs"},
		"named volume is gone":   {[]step{namesOldVolume}, "restore data"},
		"node is unreachable":    {[]step{bound, unreachable}, "waits"},
		"node is out of service": {[]step{bound, outOfService}, orEmpty},
		"node returns":           {[]step{bound, outOfService, settled, nodeBack}, "runs"},
		"node has left":          {[]step{bound, nodeDeleted, listed}, "waits"},
		"left node is given up":  {[]step{bound, nodeDeleted, listed, declaredOutOfService}, "restore data"},
		"data is missing":        {[]step{bound, missing, listed}, "runs"}, // on its node, which refuses to mount it
		"lost, node is awaited":  {[]step{bound, outOfService, nodeAwaited}, "waits"},
		"lost without backups":   {[]step{bound, outOfService, withoutBackups}, "waits"},

		"own backup comes first":  {[]step{originalBound, fromClaim}, "restore data"},
		"own volume comes first":  {[]step{originalBound, fromClaim, bound, rebuilt}, "runs"},
		"no own backup":           {[]step{originalBound, fromClaim, settled, notFound}, "clone"},
		"own backup is in doubt":  {[]step{originalBound, fromClaim, settled, targetDown}, "restore data"},
		"own backup has vanished": {[]step{originalBound, fromClaim, listed, settled, notFound}, "restore data"},
		"clone without backups":   {[]step{originalBound, fromClaim, withoutBackups}, "clone"},
		"original has no volume":  {[]step{fromClaim, withoutBackups}, "waits"},
		"source is used once":     {[]step{originalBound, fromClaim, bound, outOfService, optOut}, "waits"},
		"backup as source":        {[]step{fromBackup, settled, notFound}, "restore original"},
		"source has no backup":    {[]step{fromBackup, settled, notFound, notFound}, "restore original"},
		"VolSync":                 {[]step{withSource("volsync.backube", "ReplicationDestination")}, orEmpty},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			for _, do := range append(tc.steps, settled) {
				do(w)
			}
			if got := w.outcome(); got != tc.want {
				t.Errorf("outcome = %q, want %q; the Pod has %v", got, tc.want, w.pod().Status.Conditions)
			}
		})
	}
}

func TestP13LostVolumeIsReleased(t *testing.T) {
	for name, tc := range map[string]struct {
		snapshot *object.BackupSnapshot
		warns    bool
	}{
		"backup":    {snapshot: &object.BackupSnapshot{ID: "aaaaaaaa"}},
		"no backup": {warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			bound(w)
			lost := w.claim().Spec.VolumeName
			outOfService(w)
			w.settle()
			w.report(object.VolumeTaskStatus{Completed: object.StepCopy, Snapshot: tc.snapshot})
			w.report(object.VolumeTaskStatus{Completed: object.StepFinish, Snapshot: tc.snapshot})
			old, ok := state.Get[*corev1.PersistentVolume](w.store.View(), state.Key{Name: lost})
			if !ok || old.Status.Phase != corev1.VolumeReleased || old.Annotations[provision.EraseAnnotation] != "" {
				t.Errorf("the lost volume is not kept: %v", old)
			}
			if node := w.pod().Spec.NodeName; node != "n2" {
				t.Errorf("the Pod is on node %q, want n2", node)
			}
			if got := w.warnings(); strings.Contains(got, "VolumeDataLost") != tc.warns {
				t.Errorf("warnings: %s", got)
			}
		})
	}
}

func TestP16FailingRestoreNamesWayForward(t *testing.T) {
	for want, steps := range map[string][]step{
		`the annotation mainstay.dev/backup: "false"`:   {declared, settled, targetDown},
		`"Delete-Volume: default/data (cluster test)"`:  {bound, outOfService, settled, targetDown},
		`remove the claim with the line "Delete-Volume`: {declared, bound, outOfService, settled, targetDown},
		"remove its dataSource":                         {fromBackup, settled, notFound, notFound},
	} {
		w := newWorld(t)
		for _, do := range steps {
			do(w)
		}
		if got := w.pod().Status.Conditions[0].Message; !strings.Contains(got, want) {
			t.Errorf("the Pod says %q, want %q", got, want)
		}
		if got := w.warnings(); !strings.Contains(got, want) {
			t.Errorf("the claim's Events say %q, want %q", got, want)
		}
	}
}

func TestP16PodOfLeftNodeNamesWayForward(t *testing.T) {
	w := newWorld(t)
	bound(w)
	nodeDeleted(w)
	w.settle()
	if got, want := w.pod().Status.Conditions[0].Message, "declare it out of service"; !strings.Contains(got, want) {
		t.Errorf("the Pod says %q, want %q", got, want)
	}
}

func TestWaitingForSourceIsNoFailure(t *testing.T) {
	w := newWorld(t)
	fromClaim(w)
	w.settle()
	notFound(w)
	if task := tables.Transfer(w.store.View(), data); !volumes.AwaitsSource(w.store.View(), task) {
		t.Errorf("the task does not await the source: %+v", task)
	}
	if got := w.warnings(); strings.Contains(got, "Cannot restore") {
		t.Errorf("warnings: %s", got)
	}
}

func TestP13AdoptedPodStopsBeforeItsClaimIsRestored(t *testing.T) {
	w := newWorld(t)
	edit(w, state.KeyOf(w.pod()), func(p *corev1.Pod) { p.Spec.NodeName, p.Status.Phase = "n1", corev1.PodRunning })
	w.settle()
	w.report(object.VolumeTaskStatus{Completed: object.StepCopy})
	if pod := w.pod(); pod.DeletionTimestamp == nil {
		t.Error("the Pod keeps running, although it does not have the new volume")
	}
}

func declared(w *world) {
	name := object.SourceName(object.KindFor[*corev1.PersistentVolumeClaim](), data.Name)
	statetest.Put(w.t, w.store, &object.Source{ObjectMeta: metav1.ObjectMeta{Namespace: data.Namespace, Name: name}})
}

func TestEphemeralVolumeIsFilledFromItsSource(t *testing.T) {
	w := newWorld(t)
	originalBound(w)
	template := &corev1.PersistentVolumeClaimTemplate{Spec: newClaim("").Spec}
	template.Spec.DataSource = &corev1.TypedLocalObjectReference{Kind: "PersistentVolumeClaim", Name: "original"}
	pod := newPod()
	pod.Name = "test"
	pod.Spec.Volumes[0].PersistentVolumeClaim = nil
	pod.Spec.Volumes[0].Ephemeral = &corev1.EphemeralVolumeSource{VolumeClaimTemplate: template}
	statetest.Put(t, w.store, pod)
	w.settle()
	task := tables.Transfer(w.store.View(), state.Key{Namespace: "default", Name: "test-v"})
	if task == nil || task.Spec.Type != object.TaskClone || task.Spec.Step != object.StepCopy {
		t.Errorf("task = %+v, want a Clone that copies", task)
	}
}
