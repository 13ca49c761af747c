package nodepool

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/agentfeature"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// defaultMaxPods is how many Pods an agent takes.
const defaultMaxPods = 110

// templateHash changes whenever a pool's new machines may differ from its earlier ones.
func templateHash(spec *object.NodePoolSpec) string {
	encoded, _ := json.Marshal(object.NodePoolSpec{Capacity: spec.Capacity, Parameters: spec.Parameters}) // cannot fail
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:8])
}

// observe returns what a node's agent has reported about its machine.
func observe(node *corev1.Node) *object.ObservedMachine {
	labels := maps.Clone(node.Labels)
	maps.DeleteFunc(labels, func(key, _ string) bool {
		return !strings.HasSuffix(key, corev1.LabelArchStable) && !strings.HasPrefix(key, podspec.RuntimeLabelPrefix)
	})
	return &object.ObservedMachine{
		Allocatable: node.Status.Allocatable,
		Labels:      labels,
		Features:    node.Status.DeclaredFeatures,
	}
}

// expected returns what a pool's next machine will report. Once one has joined, that is known. So a pool that promises
// too much costs one round of machines, and not one round after the other.
func (pool *pool) expected() *object.ObservedMachine {
	if pool.Status.Observed != nil {
		return pool.Status.Observed
	}
	allocatable := corev1.ResourceList{corev1.ResourcePods: *resource.NewQuantity(defaultMaxPods, resource.DecimalSI)}
	maps.Copy(allocatable, pool.Spec.Capacity)
	return &object.ObservedMachine{
		Allocatable: allocatable,
		Features:    append(agentfeature.Supported(), object.FeatureVolumeTasks, object.FeatureBuilds),
	}
}

// newNode returns the Ready node that a pool's next machine will be.
func (pool *pool) newNode(name string) *corev1.Node {
	expected := pool.expected()
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	node.Labels = map[string]string{
		corev1.LabelHostname:    name,
		corev1.LabelOSStable:    "linux",
		"beta.kubernetes.io/os": "linux",
		corev1.LabelArchStable:  "amd64",
		object.PoolLabel:        pool.Name,
	}
	maps.Copy(node.Labels, pool.Spec.Labels)
	maps.Copy(node.Labels, expected.Labels)
	node.Spec.Taints = slices.Clone(pool.Spec.Taints)
	node.Status = corev1.NodeStatus{
		Capacity:         expected.Allocatable,
		Allocatable:      expected.Allocatable,
		DeclaredFeatures: expected.Features,
		Conditions:       []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
	}
	return node
}

// daemon is the Pod that a DaemonSet runs on each of its nodes.
type daemon struct {
	set       *appsv1.DaemonSet
	pod       *corev1.Pod
	declared  *corev1.Pod // the same as pod, unless an autoscaler sets the size
	placement podcontrol.Placement
}

func listDaemons(r state.Reader) (all []daemon) {
	for set := range state.List[*appsv1.DaemonSet](r, "") {
		declared := podcontrol.SamplePod(r, set)
		declared.Labels = set.Spec.Template.Labels
		pod := declared
		if autoscaler := admission.AutoscalerOf(r, set); autoscaler != nil {
			pod, _ = admission.Recommended(r, autoscaler, set, declared)
		}
		all = append(all, daemon{set: set, pod: pod, declared: declared, placement: podcontrol.PlacementOf(&pod.Spec)})
	}
	return all
}

// missingDaemons returns the Pods that DaemonSets have yet to put on a node.
func missingDaemons(r state.Reader, daemons []daemon, node *corev1.Node) (pods []*corev1.Pod) {
	present := slices.Collect(state.ListBy(r, tables.PodsByNode, node.Name))
	for _, d := range daemons {
		isThere := slices.ContainsFunc(present, func(pod *corev1.Pod) bool { return metav1.IsControlledBy(pod, d.set) })
		if !isThere && d.placement.EligibilityOf(node) == podcontrol.NodeEligible {
			pods = append(pods, d.pod)
		}
	}
	return pods
}
