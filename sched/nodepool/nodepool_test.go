package nodepool

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var (
	start = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	web   = map[string]string{"app": "web"}
)

const (
	first  = "small-abcdef-aaaaa"
	second = "small-abcdef-bbbbb"
)

// world is a store with the node n1, which has 4 CPUs.
type world struct {
	*testing.T
	store    *state.Store
	now      time.Time
	provider Provider
	owner    *appsv1.ReplicaSet
}

func cpus(n int) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceCPU: *resource.NewQuantity(int64(n), resource.DecimalSI)}
}

func poolOf(name string, cpu int, most int32) object.NodePoolSpec {
	return object.NodePoolSpec{Name: name, Max: &most, Capacity: cpus(cpu)}
}

func nodeOf(name string, spec object.NodePoolSpec) *corev1.Node {
	node := (&pool{NodePool: &object.NodePool{Spec: spec}}).newNode(name)
	node.Status.Conditions[0].LastTransitionTime = metav1.NewTime(start)
	return node
}

func newWorld(t *testing.T, pools ...object.NodePoolSpec) *world {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	cluster.Spec.NodePools, cluster.Status = pools, object.ClusterStatus{Level: object.Level, Store: "store"}
	w := &world{T: t, now: start, store: statetest.NewAt(t, start, cluster)}
	w.provider = Provider{Owner: "abcdef", Listed: map[string]string{}}
	w.owner = &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "web", UID: "web"}}
	w.owner.Spec.Replicas, w.owner.Status.ObservedGeneration = new(int32(0)), 1
	w.put(w.owner, nodeOf("n1", poolOf("", 4, 0)))
	return w
}

func (w *world) put(objects ...object.Object) { statetest.Put(w, w.store, objects...) }

// pod returns a Pod that runs on a node, or is unschedulable if node is "".
func (w *world) pod(node string, cpu int) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Labels: web}}
	pod.Name = fmt.Sprint("web-", state.Len[*corev1.Pod](w.store.View()))
	pod.OwnerReferences = []metav1.OwnerReference{
		*metav1.NewControllerRef(w.owner, appsv1.SchemeGroupVersion.WithKind("ReplicaSet")),
	}
	pod.Spec.NodeName = node
	pod.Spec.Containers = []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: cpus(cpu)}}}
	pod.Status.Phase = corev1.PodRunning
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	if node == "" {
		pod.Status = corev1.PodStatus{Conditions: []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable},
		}}
	}
	return pod
}

// addMachines adds running machines with 4 CPUs to the pool small.
func (w *world) addMachines(names ...string) {
	for _, name := range names {
		w.provider.Listed[name] = "small"
		w.put(nodeOf(name, poolOf("small", 4, 0)))
	}
}

// after lets time pass, and then runs a pass.
func (w *world) after(d time.Duration) {
	w.now = w.now.Add(d)
	w.provider.ListedAt = w.now
	statetest.Update(w, w.store, func(tx *state.Txn) { Reconcile(tx, &w.provider, w.now) })
}

func (w *world) machine(name string) object.MachineStatus {
	if m, ok := state.Get[*object.Machine](w.store.View(), state.Key{Name: name}); ok {
		return m.Status
	}
	return object.MachineStatus{}
}

func (w *world) wantPhase(name string, want object.MachinePhase) {
	w.Helper()
	if got := w.machine(name); got.Phase != want {
		w.Fatalf("after %s, %s is %q (%s), want %q", w.now.Sub(start), name, got.Phase, got.Message, want)
	}
}

// creating returns the names of the machines that are being created, by pool.
func (w *world) creating() map[string][]string {
	names := map[string][]string{}
	for m := range state.List[*object.Machine](w.store.View(), "") {
		if m.Status.Phase == object.MachineCreating {
			names[m.Spec.Pool] = append(names[m.Spec.Pool], m.Name)
		}
	}
	return names
}

func (w *world) wantCreating(want map[string]int) {
	w.Helper()
	var got map[string]int
	for pool, names := range w.creating() {
		got = maps.Collect(maps.All(got))
		got[pool] = len(names)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.Fatalf("new machines by pool:\n%s", diff)
	}
}

func spreadOver(key string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{
			MaxSkew:           1,
			TopologyKey:       key,
			WhenUnsatisfiable: corev1.DoNotSchedule,
			LabelSelector:     &metav1.LabelSelector{MatchLabels: web},
		}}
	}
}

func TestScaleUpRequestsTheFewestMachines(t *testing.T) {
	small, large := poolOf("small", 4, 10), poolOf("large", 16, 10)
	tainted, reserved := small, small
	tainted.Taints = []corev1.Taint{{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}}
	reserved.Min = 2
	type pools = []object.NodePoolSpec
	type counts = map[string]int
	for name, tc := range map[string]struct {
		pools pools
		cpus  []int // of the unschedulable Pods
		edit  func(*corev1.Pod)
		want  counts
	}{
		"no Pod":             {pools: pools{small}},
		"packed":             {pools: pools{small}, cpus: []int{2, 2, 2, 2, 2}, want: counts{"small": 3}},
		"filled in turn":     {pools: pools{small}, cpus: []int{1, 1, 4}, want: counts{"small": 2}},
		"too large":          {pools: pools{small}, cpus: []int{5}},
		"first that helps":   {pools: pools{small, large}, cpus: []int{4, 8}, want: counts{"small": 1, "large": 1}},
		"maximum":            {pools: pools{poolOf("small", 4, 2)}, cpus: []int{4, 4, 4}, want: counts{"small": 2}},
		"minimum takes Pods": {pools: pools{reserved}, cpus: []int{4, 4}, want: counts{"small": 2}},
		"taint":              {pools: pools{tainted, large}, cpus: []int{1}, want: counts{"large": 1}},
		"host port": {
			pools: pools{small}, cpus: []int{1, 1}, want: counts{"small": 2},
			edit: func(p *corev1.Pod) { p.Spec.Containers[0].Ports = []corev1.ContainerPort{{HostPort: 80}} },
		},
		"selector": {
			pools: pools{small, large}, cpus: []int{1}, want: counts{"large": 1},
			edit: func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{object.PoolLabel: "large"} },
		},
		"spread beside the one Pod on n1": {
			pools: pools{small}, cpus: []int{1, 1, 1, 1}, want: counts{"small": 2},
			edit: spreadOver(corev1.LabelHostname),
		},
		"about to preempt": {
			pools: pools{small}, cpus: []int{1},
			edit: func(p *corev1.Pod) { p.Status.NominatedNodeName = "n1" },
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, tc.pools...)
			w.put(w.pod("n1", 4))
			for _, cpu := range tc.cpus {
				pod := w.pod("", cpu)
				if tc.edit != nil {
					tc.edit(pod)
				}
				w.put(pod)
			}
			for range 2 { // the second pass must count the machines that are on their way
				w.after(time.Second)
				w.wantCreating(tc.want)
			}
		})
	}
}

func TestScaleUpIgnoresRoomThatIsAboutToBeFree(t *testing.T) {
	w := newWorld(t, poolOf("small", 4, 10))
	w.put(podstatus.MarkTerminating(w.pod("n1", 4), start))
	w.put(w.pod("", 4))
	w.after(time.Second)
	w.wantCreating(nil)
}

func TestScaleUpUsesTheNextPoolAfterAFailure(t *testing.T) {
	w := newWorld(t, poolOf("small", 8, 10), poolOf("large", 16, 10))
	w.put(w.pod("", 8))
	w.after(time.Second)
	w.provider.Created = map[string]string{w.creating()["small"][0]: "sold out"}
	w.after(time.Second)
	w.wantCreating(map[string]int{"large": 1})
}

func TestScaleUpCountsAMachineThatHasJustJoined(t *testing.T) {
	w := newWorld(t, poolOf("small", 4, 10))
	w.put(w.pod("n1", 4))
	w.put(w.pod("", 4))
	w.after(time.Second)
	name := w.creating()["small"][0]
	tainted := tables.WithPoolSettings(w.store.View(), nodeOf(name, poolOf("small", 4, 0)))
	tainted.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule}}
	w.put(tainted)
	w.after(time.Second)
	w.wantCreating(map[string]int{"small": 1})
	w.wantPhase(name, object.MachineCreating)
	w.editNode(name, func(node *corev1.Node) { node.Spec.Taints = nil })
	w.after(time.Second)
	w.wantPhase(name, object.MachineRunning)
	w.wantCreating(nil)
}

func TestScaleUpLearnsWhatMachinesOffer(t *testing.T) {
	w := newWorld(t, poolOf("small", 8, 10))
	w.put(w.pod("", 6))
	w.after(time.Second)
	w.addMachines(w.creating()["small"]...)
	w.after(time.Second)
	w.wantCreating(nil)
}

func TestScaleUpCountsTheRecommendedSizeOfDaemons(t *testing.T) {
	for recommended, want := range map[int]map[string]int{1: {"small": 1}, 2: nil} {
		w := newWorld(t, poolOf("small", 4, 10))
		meta := metav1.ObjectMeta{Namespace: "a", Name: "logs"}
		set := &appsv1.DaemonSet{ObjectMeta: meta}
		set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "app"}}
		autoscaler := &vpaapi.VerticalPodAutoscaler{ObjectMeta: meta}
		autoscaler.Spec.TargetRef.Kind, autoscaler.Spec.TargetRef.Name = "DaemonSet", "logs"
		autoscaler.Status.Recommendation.ContainerRecommendations = []vpaapi.ContainerRecommendation{
			{ContainerName: "app", Target: cpus(recommended)},
		}
		w.put(set, autoscaler, w.pod("n1", 4))
		w.put(w.pod("", 3))
		w.after(time.Second)
		w.wantCreating(want)
	}
}

func TestScaleUpReportsThatThePoolIsTooSmall(t *testing.T) {
	for cpu, want := range map[int]string{4: object.PoolAtMaximum, 5: ""} {
		w := newWorld(t, poolOf("small", 4, 1))
		w.addMachines(first)
		for _, node := range []string{"n1", first, ""} {
			w.put(w.pod(node, cpu))
		}
		w.after(time.Second)
		pool, _ := state.Get[*object.NodePool](w.store.View(), state.Key{Name: "small"})
		if pool.Status.Reason != want {
			t.Errorf("Pods of %d CPUs: the reason is %q, want %q", cpu, pool.Status.Reason, want)
		}
	}
}

func volumeOn(node string) *corev1.PersistentVolume {
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "data"}}
	volume.Annotations = map[string]string{provision.NodesAnnotation: node}
	return volume
}

func dockerVolumeOn(node string, attributes map[string]string) *corev1.PersistentVolume {
	volume := volumeOn(node)
	volume.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.DockerVolumes, VolumeAttributes: attributes}
	return volume
}

func budgetOf(maxUnavailable int32) *policyv1.PodDisruptionBudget {
	budget := &policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "web"}}
	budget.Spec.Selector = &metav1.LabelSelector{MatchLabels: web}
	budget.Spec.MinAvailable = new(intstr.FromInt32(1 - maxUnavailable))
	return budget
}

func TestScaleDownKeepsMachines(t *testing.T) {
	scratch := []corev1.Volume{{Name: "tmp"}}
	scratch[0].EmptyDir = &corev1.EmptyDirVolumeSource{}
	annotate := func(p *corev1.Pod, key, value string) { p.Annotations = map[string]string{key: value} }
	for name, tc := range map[string]struct {
		edit func(*world, *corev1.Pod)
		want string // in the message; "" if the machine is drained
	}{
		"nothing":           {func(*world, *corev1.Pod) {}, ""},
		"no room":           {func(w *world, p *corev1.Pod) { w.put(w.pod("n1", 4)) }, "fits on no other node"},
		"volume":            {func(w *world, _ *corev1.Pod) { w.put(volumeOn(first)) }, "holds volume data"},
		"budget":            {func(w *world, _ *corev1.Pod) { w.put(budgetOf(0)) }, "PodDisruptionBudget web"},
		"budget with room":  {func(w *world, _ *corev1.Pod) { w.put(budgetOf(1)) }, ""},
		"not safe to evict": {func(_ *world, p *corev1.Pod) { annotate(p, safeToEvict, "false") }, "not safe"},
		"no controller":     {func(_ *world, p *corev1.Pod) { p.OwnerReferences = nil }, "no controller"},
		"emptyDir":          {func(_ *world, p *corev1.Pod) { p.Spec.Volumes = scratch }, "local volume tmp"},
		"NFS volume": {func(w *world, _ *corev1.Pod) {
			w.put(dockerVolumeOn(first, map[string]string{"type": "nfs"}))
		}, ""},
		"volume of a plugin": {func(w *world, _ *corev1.Pod) {
			w.put(dockerVolumeOn(first, map[string]string{"driver": "plugin", "type": "nfs"}))
		}, "holds volume data"},
		"image is missing": {func(w *world, p *corev1.Pod) {
			p.Spec.Containers[0].Image = "web:1"
			w.editNode("n1", func(n *corev1.Node) {
				n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{Type: object.PullCondition})
			})
		}, "image web:1 is not yet on node n1"},
		"safe to evict": {func(_ *world, p *corev1.Pod) {
			p.Spec.Volumes = scratch
			annotate(p, safeToEvict, "true")
		}, ""},
		"safe volume": {func(_ *world, p *corev1.Pod) {
			p.Spec.Volumes = scratch
			annotate(p, safeToEvictVolumes, "logs,tmp")
		}, ""},
		"Job": {func(_ *world, p *corev1.Pod) { p.Labels = map[string]string{object.JobHashLabel: "x"} }, "Job"},
		"tolerates all": {func(_ *world, p *corev1.Pod) {
			p.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
		}, "tolerates"},
		"server": {func(w *world, _ *corev1.Pod) {
			spec := object.ServerSpec{Address: first + ":7443"}
			w.put(&object.Server{ObjectMeta: metav1.ObjectMeta{Name: "s1"}, Spec: spec})
		}, "runs server s1"},
		"declared": {func(w *world, _ *corev1.Pod) {
			name := object.SourceName(object.KindFor[*corev1.Node](), first)
			w.put(&object.Source{ObjectMeta: metav1.ObjectMeta{Name: name}})
		}, "Git declares"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, poolOf("small", 4, 10))
			w.addMachines(first)
			pod := w.pod(first, 1)
			pod.Name = "moved"
			tc.edit(w, pod)
			w.put(pod)
			w.after(0)
			w.after(object.DefaultScaleDownAfter)
			got := w.machine(first)
			if (got.Phase == object.MachineDraining) != (tc.want == "") || !strings.Contains(got.Message, tc.want) {
				t.Errorf("the machine is %s: %s", got.Phase, got.Message)
			}
		})
	}
}

func TestScaleDownGivesLoadBalancersTimeToNotice(t *testing.T) {
	w := newWorld(t, poolOf("small", 4, 10))
	statetest.Update(w, w.store, func(tx *state.Txn) {
		state.Edit(tx, state.Key{Name: "c"}, func(c *object.Cluster) {
			c.Spec.Router = &object.RouterSpec{TrustedProxies: []string{"192.0.2.0/24"}}
		})
	})
	w.addMachines(first)
	w.after(0)
	w.after(object.DefaultScaleDownAfter)
	w.after(nodestate.LoadBalancerDelay - time.Second)
	w.wantPhase(first, object.MachineDraining)
	w.after(time.Second)
	w.wantPhase(first, object.MachineDeleting)
}

func (w *world) editNode(name string, edit func(*corev1.Node)) {
	statetest.Update(w, w.store, func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: name})
		node = node.DeepCopy()
		edit(node)
		tx.Update(node)
		tx.SetStatus(node)
	})
}

func (w *world) deletePod(pod *corev1.Pod) {
	statetest.Update(w, w.store, func(tx *state.Txn) {
		stored, _ := state.Get[*corev1.Pod](tx, state.KeyOf(pod))
		tx.Delete(stored)
	})
}

func TestScaleDownWaitsAndNeverCountsRoomTwice(t *testing.T) {
	w := newWorld(t, poolOf("small", 4, 10))
	w.addMachines(first, second)
	moved := w.pod(first, 3)
	w.put(moved)
	w.put(w.pod(second, 3))
	w.after(0)
	w.after(9 * time.Minute)
	brief := w.pod("n1", 4)
	w.put(brief)
	w.after(time.Second)
	w.deletePod(brief)
	w.after(time.Second)
	w.after(9 * time.Minute)
	w.wantPhase(first, object.MachineRunning)
	w.after(time.Minute)
	w.after(time.Minute)
	w.wantPhase(first, object.MachineDraining)
	if got := w.machine(second); got.Phase != object.MachineRunning || got.UnneededSince != nil {
		t.Errorf("the second machine is %+v, although n1 has room for only one Pod", got)
	}
	w.deletePod(moved)
	w.after(time.Second)
	w.wantPhase(first, object.MachineDeleting)
}

func TestScaleDownIsCancelledForPodsThatNeedTheMachine(t *testing.T) {
	w := newWorld(t, poolOf("small", 4, 10))
	w.addMachines(first)
	w.put(w.pod(first, 1))
	w.put(w.pod("n1", 3))
	w.after(0)
	w.after(object.DefaultScaleDownAfter)
	w.wantPhase(first, object.MachineDraining)
	w.put(w.pod("", 3))
	w.after(time.Second)
	w.wantPhase(first, object.MachineRunning)
	w.wantCreating(nil)
	node, _ := state.Get[*corev1.Node](w.store.View(), state.Key{Name: first})
	if node.Spec.Unschedulable || len(node.Spec.Taints) > 0 {
		t.Errorf("the node is still %+v", node.Spec)
	}
}

func TestP13MachineThatIsDownOrMissingKeepsItsData(t *testing.T) {
	for _, hasData := range []bool{false, true} {
		w := newWorld(t, poolOf("small", 4, 10))
		w.provider.Listed[first], w.provider.Listed[second] = "small", "small"
		down := nodeOf(first, poolOf("small", 4, 0))
		down.Status.Conditions[0].Status = corev1.ConditionUnknown
		w.put(down)
		wantDown, wantMissing := object.MachineDeleting, object.MachineDeleting
		if hasData {
			w.put(volumeOn(first))
			wantDown, wantMissing = object.MachineRunning, object.MachineMissing
		}
		w.after(0)
		w.after(notReadyTimeout - time.Second)
		w.wantPhase(first, object.MachineRunning)
		w.after(23 * time.Hour)
		w.wantPhase(first, wantDown)
		w.wantPhase(second, object.MachineMissing)
		w.after(time.Hour)
		w.wantPhase(second, wantMissing)
	}
}

func TestP13MachineThatIsDownKeepsTheHostPathsOfEvictedPods(t *testing.T) {
	for safe, want := range map[string]object.MachinePhase{"": object.MachineRunning, "data": object.MachineDeleting} {
		w := newWorld(t, poolOf("small", 4, 10))
		w.addMachines(first)
		pod := w.pod(first, 1)
		pod.Annotations = map[string]string{safeToEvictVolumes: safe}
		pod.Spec.Volumes = []corev1.Volume{{Name: "data"}}
		pod.Spec.Volumes[0].HostPath = &corev1.HostPathVolumeSource{Path: "/srv"}
		w.put(pod)
		w.after(0)
		w.after(time.Second)
		w.editNode(first, func(node *corev1.Node) { node.Status.Conditions[0].Status = corev1.ConditionUnknown })
		w.deletePod(pod)
		w.after(notReadyTimeout)
		w.wantPhase(first, want)
	}
}

func TestP13NodeOfAProjectStaysWithoutPods(t *testing.T) {
	for _, annotation := range []string{dockeropts.ProjectNodeAnnotation, dockeropts.AssignedNodeAnnotation} {
		w := newWorld(t, poolOf("small", 4, 10))
		w.addMachines(first)
		w.provider.Listed[second] = "small"
		for _, node := range []string{first, second} {
			meta := metav1.ObjectMeta{Name: node, Annotations: map[string]string{annotation: node}}
			w.put(&corev1.Namespace{ObjectMeta: meta})
		}
		w.after(0)
		w.after(missingTimeout)
		w.wantPhase(first, object.MachineRunning)
		w.wantPhase(second, object.MachineMissing)
	}
}

func TestNodeFromASnapshotGoesWithItsMachine(t *testing.T) {
	w := newWorld(t, poolOf("small", 4, 10))
	w.put(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: first}}, &object.Machine{
		ObjectMeta: metav1.ObjectMeta{Name: first},
		Spec:       object.MachineSpec{Pool: "small"},
		Status:     object.MachineStatus{Phase: object.MachineRunning, Store: "earlier"},
	})
	w.after(time.Second)
	if _, exists := state.Get[*corev1.Node](w.store.View(), state.Key{Name: first}); exists {
		t.Errorf("the node stays, and its machine is %+v", w.machine(first))
	}
}

// The machine has joined since the snapshot was saved, and may hold data by now.
func TestMachineFromASnapshotIsNotDeletedForItsOldPhase(t *testing.T) {
	for _, phase := range []object.MachinePhase{object.MachineJoining, object.MachineDeleting} {
		w := newWorld(t, poolOf("small", 4, 10))
		w.provider.Listed[first] = "small"
		w.put(&object.Machine{
			ObjectMeta: metav1.ObjectMeta{Name: first},
			Spec:       object.MachineSpec{Pool: "small"},
			Status:     object.MachineStatus{Phase: phase, Store: "earlier"},
		})
		w.after(time.Hour)
		w.wantPhase(first, object.MachineMissing)
	}
}

func TestMachineWithAReadyNodeOutlivesAListThatLacksIt(t *testing.T) {
	w := newWorld(t, poolOf("small", 4, 10))
	w.addMachines(first)
	w.after(0)
	clear(w.provider.Listed)
	w.after(time.Minute)
	w.wantPhase(first, object.MachineRunning)
}

func TestPoolSettingsLeaveOtherLabelsAndTaintsAlone(t *testing.T) {
	spec := poolOf("small", 4, 10)
	spec.Labels = map[string]string{"tier": "burst", "disk": "slow"}
	spec.Taints = []corev1.Taint{{Key: "pool", Effect: corev1.TaintEffectNoSchedule}}
	node := tables.WithPoolSettings(newWorld(t, spec).store.View(), &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: first, Labels: map[string]string{"disk": "fast"}},
		Spec:       corev1.NodeSpec{Taints: []corev1.Taint{{Key: "repair", Effect: corev1.TaintEffectNoSchedule}}},
	})
	if node.Labels["tier"] != "burst" || len(node.Spec.Taints) != 2 {
		t.Errorf("the node has %v and %v", node.Labels, node.Spec.Taints)
	}
	node = tables.WithPoolSettings(newWorld(t, poolOf("small", 4, 10)).store.View(), node)
	isRepair := func(taint corev1.Taint) bool { return taint.Key == "repair" }
	if !maps.Equal(node.Labels, map[string]string{"disk": "fast", object.PoolLabel: "small"}) ||
		len(node.Spec.Taints) != 1 || !slices.ContainsFunc(node.Spec.Taints, isRepair) {
		t.Errorf("without the pool's settings, the node has %v and %v", node.Labels, node.Spec.Taints)
	}
}
