package tables

import (
	"cmp"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// ProjectName returns the Compose project of a Pod or a template, or "". To controllers and the scheduler, a project is
// only a group of Pods that may have to share a node.
func ProjectName(obj metav1.Object) string { return obj.GetLabels()[object.ComposeProjectLabel] }

// ProjectService returns the service that a Pod runs within its project, or "".
func ProjectService(pod *corev1.Pod) string { return pod.Labels[object.ComposeServiceLabel] }

// ProjectOf returns the Namespace of a Pod that belongs to a Compose project, or nil.
func ProjectOf(r state.Reader, pod *corev1.Pod) *corev1.Namespace {
	if ProjectName(pod) == "" {
		return nil
	}
	namespace, _ := state.Get[*corev1.Namespace](r, state.Key{Name: pod.Namespace})
	return namespace
}

// ProjectNode reports whether a Pod must run on the node of its Compose project, and returns that node. The node is ""
// if the cluster cannot tell which one has the project's data.
func ProjectNode(r state.Reader, pod *corev1.Pod) (node string, isPinned bool) {
	namespace := ProjectOf(r, pod)
	switch {
	case namespace == nil || podspec.PinnedNode(pod) != "": // a DaemonSet has chosen the node
		return "", false
	case !dockeropts.LacksNode(namespace):
		node = cmp.Or(namespace.Annotations[dockeropts.ProjectNodeAnnotation], NetworkNode(namespace))
		return node, node != ""
	}
	node = KnownProjectNode(r, namespace)
	if node == "" {
		node = onlyNodeEver(r)
	}
	return node, true
}

// NetworkNode returns the node on which a project has joined a network of Docker, or "". Until it has joined one, it
// may run anywhere: its external networks may be only those of other projects.
func NetworkNode(namespace *corev1.Namespace) string {
	if !dockeropts.ExternalNetworksRecord.Has(namespace) {
		return ""
	}
	return namespace.Annotations[dockeropts.AssignedNodeAnnotation]
}

// KnownProjectNode returns the node that a project names, has been assigned, or has all its Pods on. Otherwise it
// returns "". After a rebuild, only the Pods can tell.
func KnownProjectNode(r state.Reader, namespace *corev1.Namespace) string {
	a := namespace.Annotations
	if node := cmp.Or(a[dockeropts.ProjectNodeAnnotation], a[dockeropts.AssignedNodeAnnotation]); node != "" {
		return node
	}
	found := ""
	for pod := range state.List[*corev1.Pod](r, namespace.Name) {
		switch node := pod.Spec.NodeName; {
		case node == "" || ProjectName(pod) == "" || podspec.PinnedNode(pod) != "":
		case found != "" && node != found:
			return ""
		default:
			found = node
		}
	}
	return found
}

// onlyNodeEver returns the cluster's only node, unless it has joined beside another one. Otherwise it returns "". A
// rebuilt cluster has forgotten its other nodes, but each node keeps its Pod range, and the first one got the lowest.
func onlyNodeEver(r state.Reader) string {
	if state.Len[*corev1.Node](r) != 1 {
		return ""
	}
	all := object.DefaultPodCIDR
	if cluster := Cluster(r); cluster != nil {
		all = cmp.Or(cluster.Spec.PodCIDR, all)
	}
	lowest, _ := netip.ParsePrefix(all) // validated
	for node := range state.List[*corev1.Node](r, "") {
		if own, err := netip.ParsePrefix(node.Spec.PodCIDR); err != nil || own.Contains(lowest.Masked().Addr()) {
			return node.Name
		}
	}
	return ""
}

// DockerVolumeOf returns the Docker volume that a claim stands for. It has no name if there is none.
func DockerVolumeOf(r state.Reader, claim state.Key) dockeropts.DockerVolume {
	namespace, ok := state.Get[*corev1.Namespace](r, state.Key{Name: claim.Namespace})
	if !ok {
		return dockeropts.DockerVolume{}
	}
	byClaim, _ := dockeropts.DockerVolumesRecord.Get(namespace) // validated
	return byClaim[claim.Name]
}
