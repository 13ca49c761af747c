package nodeapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// rebuildWindow is how long the nodes of a rebuilt cluster may take to return with their Pods.
const rebuildWindow = 24 * time.Hour

// register admits a node, or updates a known node. The Pods of an unknown node are adopted.
func (h *Handler) register(
	ctx context.Context, id auth.Identity, req nodeproto.Registration,
) (nodeproto.RegisterResponse, error) {
	if err := checkOwnNode(id, req.Node.Name); err != nil {
		return nodeproto.RegisterResponse{}, err
	}
	// The machine ID comes from the certificate. The agent itself cannot set any annotation.
	req.Node.Annotations = map[string]string{object.MachineAnnotation: id.Machine}
	out, err := h.admitNode(ctx, req)
	if err != nil {
		return nodeproto.RegisterResponse{}, err
	}
	h.recordHeartbeat(req.Node.Name)
	// Debug level is enough, because the agent logs its own registration.
	h.Log.Debug("node registered", "node", id.Name, "podCIDR", out.PodCIDR, "adopted", out.Adopted)
	return out, nil
}

// pendingRegistration is a node that is waiting for a Pod range.
type pendingRegistration struct {
	req  nodeproto.Registration
	done chan admissionResult // capacity 1: the agent may have disconnected
}

type admissionResult struct {
	nodeproto.RegisterResponse
	err error
}

// admitNode admits a node. Nodes without a Pod range are admitted sequentially: concurrent admissions would pick the
// same free range, and their transactions would not conflict.
//
// A node whose agent gives up waiting is still admitted, because its range may already have been proposed to the Raft
// log.
func (h *Handler) admitNode(ctx context.Context, req nodeproto.Registration) (nodeproto.RegisterResponse, error) {
	node, known := state.Get[*corev1.Node](h.Store.View(), state.Key{Name: req.Node.Name})
	if known && hasPodCIDR(node, replica.Cluster(h.Store.View())) {
		return h.admitKnownNode(ctx, req)
	}
	next := pendingRegistration{req: req, done: make(chan admissionResult, 1)}
	select {
	case h.admissions <- next:
	case <-ctx.Done():
		return nodeproto.RegisterResponse{}, context.Cause(ctx)
	}
	select {
	case out := <-next.done:
		return out.RegisterResponse, out.err
	case <-ctx.Done():
		return nodeproto.RegisterResponse{}, context.Cause(ctx)
	}
}

// admitKnownNode admits a node that keeps its Pod range.
func (h *Handler) admitKnownNode(
	ctx context.Context, req nodeproto.Registration,
) (out nodeproto.RegisterResponse, err error) {
	version, err := h.Store.Update(ctx, func(tx *state.Txn) (err error) {
		out, err = h.admit(tx, req)
		return err
	})
	out.Version = uint64(version)
	return out, err
}

// maxAdmissionBatch is how many nodes may share a transaction, so that starting a whole rack takes few log entries.
const maxAdmissionBatch = 64

// runAdmissions admits waiting nodes until ctx is done.
func (h *Handler) runAdmissions(ctx context.Context) error {
	for {
		select {
		case first := <-h.admissions:
			h.admitBatch(ctx, h.collectBatch(first))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (h *Handler) collectBatch(first pendingRegistration) []pendingRegistration {
	all := []pendingRegistration{first}
	for len(all) < maxAdmissionBatch {
		select {
		case next := <-h.admissions:
			all = append(all, next)
		default:
			return all
		}
	}
	return all
}

// admitBatch admits nodes in one transaction, in which each node sees the ranges already assigned. If the transaction
// fails, each node is retried in a transaction of its own, so that one node cannot make the others fail.
func (h *Handler) admitBatch(ctx context.Context, nodes []pendingRegistration) {
	out := make([]admissionResult, len(nodes))
	version, err := h.Store.Update(ctx, func(tx *state.Txn) error {
		for i, next := range nodes {
			out[i].RegisterResponse, out[i].err = h.admit(tx, next.req)
		}
		return nil
	})
	for i, next := range nodes {
		switch {
		case err == nil:
			out[i].Version = uint64(version)
			next.done <- out[i]
		case len(nodes) > 1:
			h.admitBatch(ctx, nodes[i:i+1])
		default:
			next.done <- admissionResult{err: err}
		}
	}
}

// admit writes a registration. A node that becomes Ready gets a heartbeat immediately, so that it is not marked
// unreachable. Others get it once their Pods' statuses are stored: see renewHeartbeat.
func (h *Handler) admit(tx *state.Txn, req nodeproto.Registration) (nodeproto.RegisterResponse, error) {
	before, known := state.Get[*corev1.Node](tx, state.Key{Name: req.Node.Name})
	wasReady := known && object.NodeReady(before)
	out, err := writeRegistration(tx, req)
	if err == nil && !wasReady {
		h.recordHeartbeat(req.Node.Name)
	}
	return out, err
}

// writeRegistration creates or updates the Node, and the Pods and volumes that it reports.
func writeRegistration(tx *state.Txn, req nodeproto.Registration) (nodeproto.RegisterResponse, error) {
	name := req.Node.Name
	cluster := replica.Cluster(tx)
	if cluster.Name == "" {
		err := apierrors.NewServiceUnavailable("this server does not know its cluster yet")
		return nodeproto.RegisterResponse{}, err
	}
	if !cluster.AcceptsID(req.Cluster) {
		return nodeproto.RegisterResponse{}, refuseNode(tx, cluster, req)
	}
	out := commonRegistrationResponse(tx, cluster)
	before, known := state.Get[*corev1.Node](tx, state.Key{Name: name})
	node := tables.WithPoolSettings(tx, nodeFrom(before, req))
	if !hasPodCIDR(node, cluster) {
		reclaimPodCIDR(tx, cluster, req)
		cidr, err := allocatePodCIDR(tx, out.ClusterCIDR, req)
		if err != nil {
			return nodeproto.RegisterResponse{}, err
		}
		node.Spec.PodCIDR, node.Spec.PodCIDRs = cidr, []string{cidr}
	}
	out.PodCIDR = node.Spec.PodCIDR
	acceptNode(tx, cluster, req)
	volumes.Adopt(tx, name, req.Volumes)
	if known {
		tx.Update(node)
		tx.SetStatus(node)
	} else {
		tx.Create(node)
	}
	if known && object.NodeJoined(before) { // Git may declare a node before it joins
		updatePods(tx, req, before, node)
		return out, nil
	}
	out.Adopted = adoptPods(tx, cluster, node, req)
	adoptResults(tx, cluster, req)
	adoptPins(tx, cluster, req)
	volumes.RestoreBindings(tx, name, req.Volumes)
	return out, nil
}

// commonRegistrationResponse returns the part of the response that is the same for every node.
func commonRegistrationResponse(r state.Reader, cluster *object.Cluster) nodeproto.RegisterResponse {
	out := nodeproto.RegisterResponse{
		ClusterCIDR: object.PodCIDR(cluster),
		Store:       cluster.Status.Store,
		Servers:     tables.ServerAddresses(r),
	}
	if services, err := object.ServiceRange(cluster); err == nil {
		out.ServiceCIDR = services.String()
		out.DNS = object.DNSServiceAddress(services).String()
	}
	return out
}

// updatePods updates the Pods of a known node that registers again. If the node was marked unreachable, its Pods get
// the statuses that it reports. If only its agent restarted, the statuses stay: the agent may not know yet which Pods
// are Ready, and reports that later. But a Pod is marked not ready if a container has stopped, as after a reboot, or if
// the node does not report it. Pods are missing if the engine has lost their containers, or if the machine is new.
func updatePods(tx *state.Txn, req nodeproto.Registration, before, node *corev1.Node) {
	onNode := make(map[types.UID]*corev1.Pod, len(req.Pods))
	for i := range req.Pods {
		pod := &req.Pods[i]
		onNode[pod.UID] = pod
		if !object.NodeUnreachable(before) || pod.Status.Phase == "" {
			continue
		}
		reportPod(tx, node, nodeproto.PodStatus{PodRef: refOf(pod), Status: pod.Status})
	}
	for pod := range state.ListBy(tx, tables.PodsByNode, req.Node.Name) {
		switch reported := onNode[pod.UID]; {
		case !podstatus.PodReady(pod) && !podstatus.MayBeServing(pod):
		case reported == nil:
			why := "node " + req.Node.Name + " registered without this Pod and has not started it yet"
			tx.SetStatus(podstatus.MarkNotReady(pod, "NotOnNode", why, time.Now()))
		case !podstatus.PodReady(reported) && wasInterrupted(pod, reported):
			why := "a container stopped while the agent of node " + req.Node.Name + " was down"
			tx.SetStatus(podstatus.MarkNotReady(pod, "Interrupted", why, time.Now()))
		}
	}
}

// wasInterrupted reports whether a container that runs according to the stored Pod has stopped or restarted since.
// The stored status may be the newer one, because an agent that registers again keeps reporting.
func wasInterrupted(stored, reported *corev1.Pod) bool {
	known := slices.Concat(stored.Status.InitContainerStatuses, stored.Status.ContainerStatuses)
	for _, now := range slices.Concat(reported.Status.InitContainerStatuses, reported.Status.ContainerStatuses) {
		i := slices.IndexFunc(known, func(c corev1.ContainerStatus) bool { return c.Name == now.Name })
		if i < 0 || known[i].State.Running == nil {
			continue
		}
		exit := cmp.Or(now.State.Terminated, now.LastTerminationState.Terminated)
		hasExited := now.State.Running == nil && exit != nil
		if now.RestartCount > known[i].RestartCount || now.RestartCount == known[i].RestartCount && hasExited {
			return true
		}
	}
	return false
}

// agentLabels are the labels that an agent may set on its own node, each mapped to its deprecated Kubernetes name.
// Nodes get both labels, since published manifests still use the deprecated names. All other labels, except the runtime
// labels, come from Git. Labels decide where Pods run, so a node that could set its own labels could attract Pods that
// are not meant for it.
var agentLabels = map[string]string{
	corev1.LabelOSStable:   "beta.kubernetes.io/os",
	corev1.LabelArchStable: "beta.kubernetes.io/arch",
}

// nodeFrom returns the Node as its agent describes it. Taints, annotations and labels that the agent cannot set stay as
// they were.
func nodeFrom(before *corev1.Node, req nodeproto.Registration) *corev1.Node {
	node := &corev1.Node{}
	if before != nil {
		node = before.DeepCopy()
	}
	node.Name = req.Node.Name
	own := map[string]string{corev1.LabelHostname: node.Name}
	for key, legacyKey := range agentLabels {
		if value, ok := req.Node.Labels[key]; ok {
			own[key] = value
			own[legacyKey] = value
		}
	}
	node.Labels = labels.Merge(node.Labels, own)
	metav1.SetMetaDataAnnotation(&node.ObjectMeta, agentproxy.AddressAnnotation, req.Address)
	machine := req.Node.Annotations[object.MachineAnnotation]
	if machine != "" && node.Annotations[object.MachineAnnotation] == "" {
		node.Annotations[object.MachineAnnotation] = machine
	}
	node.Status = req.Node.Status
	setDerivedNodeFields(node)
	return node
}

// adoptPods stores the Pods that run on an unknown node. This is how a server that has lost its data learns what is
// running. Owner references are dropped, because the owners were lost, too; controllers adopt the Pods again by their
// labels. A server whose cluster is older than rebuildWindow has not lost its data, so it adopts nothing: the node
// could have invented the Pods. Addresses outside the node's range are ignored.
func adoptPods(tx *state.Txn, cluster *object.Cluster, node *corev1.Node, req nodeproto.Registration) (n int) {
	if cluster.Status.Revision != "" && time.Since(cluster.CreationTimestamp.Time) > rebuildWindow {
		return 0
	}
	for i := range req.Pods {
		pod := req.Pods[i].DeepCopy()
		if pod.Name == "" || pod.Namespace == "" || pod.UID == "" {
			continue
		}
		if object.IsOneOff(pod) { // see trustedSpec; its session has ended with the old server anyway
			continue
		}
		if existing, ok := state.Get[*corev1.Pod](tx, state.KeyOf(pod)); ok {
			if !isPlaceholderFor(existing, pod, req.Node.Name) {
				continue // it is known, and runs here or elsewhere
			}
			tx.Delete(existing)
		}
		pod.Spec.NodeName = req.Node.Name // the node may have had another name when the Pod was created
		dropForeignAddresses(&pod.Status, pod, node)
		redactStatus(tx, pod, &pod.Status)
		pod.OwnerReferences = nil
		pod.ResourceVersion = ""
		pod.ManagedFields = nil
		deleteReplacements(tx, pod)
		tx.Create(pod)
		n++
	}
	return n
}

// isPlaceholderFor reports whether a stored Pod was created only because the one that runs on a node was unknown. A
// declared Pod may name that node itself.
func isPlaceholderFor(stored, running *corev1.Pod, node string) bool {
	neverRan := stored.UID != running.UID && len(stored.Status.ContainerStatuses) == 0
	return stored.Spec.NodeName == "" || stored.Spec.NodeName == node && neverRan
}

// deleteReplacements deletes the Pods of ReplicaSets that wait for the claims of an adopted Pod. Otherwise they could
// start on its volumes before their ReplicaSet has counted it.
func deleteReplacements(tx *state.Txn, adopted *corev1.Pod) {
	for _, name := range provision.Claims(adopted) {
		claim := state.Key{Namespace: adopted.Namespace, Name: name}
		for _, pod := range slices.Collect(state.ListBy(tx, tables.PodsByClaim, claim.String())) {
			owner := metav1.GetControllerOfNoCopy(pod)
			if pod.Spec.NodeName == "" && owner != nil && owner.Kind == "ReplicaSet" {
				tx.Delete(pod)
			}
		}
	}
}
