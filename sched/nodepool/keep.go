package nodepool

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The annotations of Pods that Kubernetes' cluster autoscaler reads.
const (
	safeToEvict        = "cluster-autoscaler.kubernetes.io/safe-to-evict"
	safeToEvictVolumes = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
)

// whyKept returns why a node's machine must not be deleted, however much room the other nodes have, or "".
func (p *pass) whyKept(node *corev1.Node) string {
	if why := p.holdsData(node.Name); why != "" {
		return why
	}
	if tables.IsDeclared(p, node) {
		return "Git declares its Node"
	}
	for server := range state.List[*object.Server](p, "") {
		if runsServer(node, server) {
			return "it runs server " + server.Name
		}
	}
	for pod := range state.ListBy(p, tables.PodsByNode, node.Name) {
		if why := whyUnevictable(p, pod); why != "" {
			return "Pod " + state.KeyOf(pod).String() + " " + why
		}
	}
	return ""
}

// holdsData says which data would be lost with a node, or returns "". A released volume counts: a revert needs it.
func (p *pass) holdsData(node string) string {
	if p.data == nil {
		p.data = dataByNode(p)
	}
	if why := p.data[node]; why != "" {
		return why
	}
	for range state.ListBy(p, tables.TasksByNode, node) {
		return "it works on the data of a volume"
	}
	return ""
}

// dataByNode names a volume or a project for each node that has any. A project's host paths outlive its Pods.
func dataByNode(r state.Reader) map[string]string {
	data := map[string]string{}
	for namespace := range state.List[*corev1.Namespace](r, "") {
		a := namespace.Annotations
		if node := cmp.Or(a[dockeropts.ProjectNodeAnnotation], a[dockeropts.AssignedNodeAnnotation]); node != "" {
			data[node] = "it is the node of project " + namespace.Name
		}
	}
	for volume := range state.List[*corev1.PersistentVolume](r, "") {
		if volumes.IsNetworkShare(volume) {
			continue
		}
		for _, node := range provision.VolumeNodes(volume) {
			data[node] = "it holds volume " + volume.Name
		}
	}
	return data
}

// localData names a Pod on a node whose data would outlive it there, or returns "".
func localData(r state.Reader, node string) string {
	for pod := range state.ListBy(r, tables.PodsByNode, node) {
		hasHostPath := func(v corev1.Volume) bool { return v.HostPath != nil && !isSafeToLose(pod, v.Name) }
		if pod.Annotations[safeToEvict] == "false" ||
			!object.IsDaemonPod(pod) && slices.ContainsFunc(pod.Spec.Volumes, hasHostPath) {
			return "it may hold data of Pod " + state.KeyOf(pod).String()
		}
	}
	return ""
}

func isSafeToLose(pod *corev1.Pod, volume string) bool {
	return pod.Annotations[safeToEvict] == "true" ||
		slices.Contains(strings.Split(pod.Annotations[safeToEvictVolumes], ","), volume)
}

func runsServer(node *corev1.Node, server *object.Server) bool {
	hosts := []string{server.Name}
	for _, hostPort := range []string{server.Spec.Address, server.Spec.Endpoint} {
		host, _, _ := net.SplitHostPort(hostPort) // "" if there is none
		if ip, _ := netip.ParseAddr(host); host != "" && !ip.IsLoopback() {
			hosts = append(hosts, host)
		}
	}
	return slices.Contains(hosts, node.Name) || slices.ContainsFunc(node.Status.Addresses,
		func(a corev1.NodeAddress) bool { return slices.Contains(hosts, a.Address) })
}

// whyUnevictable returns why a Pod keeps its node, or "".
func whyUnevictable(r state.Reader, pod *corev1.Pod) string {
	creator, _ := tables.Owners(r, pod)
	switch {
	case !podcontrol.Active(pod):
		return ""
	case pod.Annotations[safeToEvict] == "false":
		return "is not safe to evict"
	case object.IsDaemonPod(pod):
		return ""
	case toleratesScaleDown(pod):
		return "tolerates the drain"
	case creator != nil && tables.TemplateOf(r, creator, pod).Spec.NodeName != "":
		return "names the node"
	case pod.Annotations[safeToEvict] == "true":
		return ""
	case creator == nil:
		return "has no controller"
	case object.IsJobPod(pod):
		return "belongs to a Job that is running"
	}
	for _, v := range pod.Spec.Volumes {
		onDisk := v.HostPath != nil || v.EmptyDir != nil && v.EmptyDir.Medium == corev1.StorageMediumDefault
		if onDisk && !isSafeToLose(pod, v.Name) {
			return "has the local volume " + v.Name
		}
	}
	return ""
}

// toleratesScaleDown reports whether a drain would leave a Pod on its node, or let its successor come back to it.
func toleratesScaleDown(pod *corev1.Pod) bool {
	taint := &corev1.Taint{Key: object.ScaleDownTaint, Effect: corev1.TaintEffectNoExecute}
	_, forever := podcontrol.TolerationTime(pod, taint, 0)
	return forever
}

// whyProtected names a budget that would stop a drain, or returns "". A drain waits for each successor, so a budget
// need allow only one eviction.
func whyProtected(budgets *podcontrol.Budgets, pods []*corev1.Pod) string {
	for _, pod := range pods {
		if budget := budgets.DryRun().TryEvict(pod); budget != "" {
			return "PodDisruptionBudget " + budget + " protects Pod " + state.KeyOf(pod).String()
		}
	}
	return ""
}

// whyUnsettled names a workload that is rolling out or lacks Pods, and would lose a Ready one, or returns "".
func whyUnsettled(r state.Reader, pods []*corev1.Pod) string {
	for _, pod := range pods {
		_, top := tables.Owners(r, pod)
		if top == nil || object.IsJobPod(pod) || !podstatus.PodReady(pod) {
			continue
		}
		kind := object.KindOf(top)
		if rollout := kind.Workload.Rollout(top); !rollout.Settled() {
			return kind.Kind + " " + state.KeyOf(top).String() + " is not up to date and available"
		}
	}
	return ""
}
