package api

import (
	"context"
	"fmt"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

const (
	// AddressAnnotation of a Node is host:port where its agent serves logs.
	AddressAnnotation = "mainstay.dev/address"
	// rebuildTime is how long the nodes of a rebuilt cluster may take to return with their Pods.
	rebuildTime = 24 * time.Hour
)

// register admits a node, or updates one that is known. The Pods of an unknown node are adopted.
func (a *API) register(ctx context.Context, id Identity, req link.Registration) (link.Registered, error) {
	if err := checkOwnNode(id, req.Node.Name); err != nil {
		return link.Registered{}, err
	}
	// The machine ID comes from the certificate. The agent itself cannot set any annotation.
	req.Node.Annotations = map[string]string{object.MachineAnnotation: id.Machine}
	out, err := a.admitInTurn(ctx, req)
	if err != nil {
		return link.Registered{}, err
	}
	// Debug level is enough, because the agent logs its own registration.
	a.Log.Debug("registration answered", "node", id.Name, "podCIDR", out.PodCIDR, "adopted", out.Adopted)
	return out, nil
}

// admission is a node that waits for a Pod range.
type admission struct {
	req  link.Registration
	done chan admitted // capacity 1: the agent may have gone
}

type admitted struct {
	link.Registered
	err error
}

// admitInTurn admits a node. Nodes without a Pod range are admitted sequentially: concurrent admissions would pick the
// same free range, and their transactions would not conflict.
//
// A node whose agent gives up waiting is admitted all the same, because its range may already be on its way to the log.
func (a *API) admitInTurn(ctx context.Context, req link.Registration) (link.Registered, error) {
	node, known := state.Get[*corev1.Node](a.Store.View(), state.Key{Name: req.Node.Name})
	if known && node.Spec.PodCIDR != "" {
		return a.admitAlone(ctx, req)
	}
	next := admission{req: req, done: make(chan admitted, 1)}
	select {
	case a.admissions <- next:
	case <-ctx.Done():
		return link.Registered{}, context.Cause(ctx)
	}
	select {
	case out := <-next.done:
		return out.Registered, out.err
	case <-ctx.Done():
		return link.Registered{}, context.Cause(ctx)
	}
}

// admitAlone admits a node that keeps its Pod range.
func (a *API) admitAlone(ctx context.Context, req link.Registration) (out link.Registered, err error) {
	version, err := a.Store.Update(ctx, func(tx *state.Txn) (err error) {
		out, err = a.admit(tx, req)
		return err
	})
	out.Version = uint64(version)
	return out, err
}

// admissionsAtOnce is how many nodes may share a transaction, so that starting a whole rack takes few log entries.
const admissionsAtOnce = 64

// runAdmissions admits waiting nodes until ctx ends.
func (a *API) runAdmissions(ctx context.Context) error {
	for {
		select {
		case first := <-a.admissions:
			a.admitTogether(ctx, a.waitingWith(first))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (a *API) waitingWith(first admission) []admission {
	all := []admission{first}
	for len(all) < admissionsAtOnce {
		select {
		case next := <-a.admissions:
			all = append(all, next)
		default:
			return all
		}
	}
	return all
}

// admitTogether admits nodes in one transaction, in which each sees the ranges already assigned. If that fails, each
// node gets a transaction of its own, so that none fails because of another.
func (a *API) admitTogether(ctx context.Context, nodes []admission) {
	out := make([]admitted, len(nodes))
	version, err := a.Store.Update(ctx, func(tx *state.Txn) error {
		for i, next := range nodes {
			out[i].Registered, out[i].err = a.admit(tx, next.req)
		}
		return nil
	})
	for i, next := range nodes {
		switch {
		case err == nil:
			out[i].Version = uint64(version)
			next.done <- out[i]
		case len(nodes) > 1:
			a.admitTogether(ctx, nodes[i:i+1])
		default:
			next.done <- admitted{err: err}
		}
	}
}

// admit writes a registration and immediately records a heartbeat, so that the node cannot be taken for lost.
func (a *API) admit(tx *state.Txn, req link.Registration) (link.Registered, error) {
	out, err := writeRegistration(tx, req)
	if err == nil {
		a.seen(req.Node.Name)
	}
	return out, err
}

// writeRegistration creates or updates the Node, and the Pods and volumes that it reports.
func writeRegistration(tx *state.Txn, req link.Registration) (link.Registered, error) {
	name := req.Node.Name
	cluster := clusterOf(tx)
	if cluster.Name == "" {
		return link.Registered{}, apierrors.NewServiceUnavailable("this server does not know its cluster yet")
	}
	if req.Cluster != cluster.Name {
		return link.Registered{}, apierrors.NewConflict(link.NodesResource, name, fmt.Errorf(
			"the agent belongs to cluster %q and this server to cluster %q: "+
				"point the agent at its own servers, or clear its data directory", req.Cluster, cluster.Name))
	}
	out := welcome(tx, cluster)
	before, known := state.Get[*corev1.Node](tx, state.Key{Name: name})
	node := nodeFrom(before, req)
	if node.Spec.PodCIDR == "" {
		cidr, err := freeRange(tx, out.ClusterCIDR, req)
		if err != nil {
			return link.Registered{}, err
		}
		node.Spec.PodCIDR, node.Spec.PodCIDRs = cidr, []string{cidr}
	}
	out.PodCIDR = node.Spec.PodCIDR
	adoptVolumes(tx, name, req.Volumes)
	if known {
		tx.Update(node)
		tx.SetStatus(node)
	} else {
		tx.Create(node)
	}
	if known && object.Joined(before) { // Git may declare a node before it joins
		updatePods(tx, req, before, node)
		return out, nil
	}
	out.Adopted = adopt(tx, cluster, node, req)
	adoptResults(tx, cluster, req)
	volumes.RestoreBindings(tx, name, req.Volumes)
	return out, nil
}

// welcome returns the part of the response that is the same for every node.
func welcome(r state.Reader, cluster *object.Cluster) link.Registered {
	out := link.Registered{
		ClusterCIDR: kube.PodCIDR(cluster),
		Store:       cluster.Status.Store,
		Servers:     tables.ServerAddresses(r),
	}
	if services, err := kube.ServiceRange(cluster); err == nil {
		out.DNS = object.NameServiceAddress(services).String()
	}
	return out
}

// updatePods updates the Pods of a known node that registers again. If the node was marked as lost, its Pods get the
// statuses that it reports. If only its agent restarted, the statuses stay: the agent may not know yet which Pods are
// Ready, and reports that later. Pods that the node does not have become unready until it has started them. That
// happens when its engine has lost them, or when the machine is new.
func updatePods(tx *state.Txn, req link.Registration, before, node *corev1.Node) {
	has := make(map[types.UID]bool, len(req.Pods))
	for i := range req.Pods {
		pod := &req.Pods[i]
		has[pod.UID] = true
		if !object.Silent(before) || pod.Status.Phase == "" {
			continue
		}
		reportPod(tx, node, link.PodStatus{
			PodRef: link.PodRef{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
			Status: pod.Status,
		})
	}
	for pod := range state.ListBy(tx, tables.PodsByNode, req.Node.Name) {
		if !has[pod.UID] && object.PodReady(pod) {
			why := "node " + req.Node.Name + " registered without this Pod and has yet to start it"
			tx.SetStatus(object.Unready(pod, "NotOnNode", why, time.Now()))
		}
	}
}

// agentLabels are the labels that an agent may set on its own node, each with Kubernetes' older name for it. Nodes have
// both, since published manifests still use the older ones. Except for the labels of runtimes, all others come from
// Git: they decide where Pods run, and a node that could set them could attract Pods that are not meant for it.
var agentLabels = map[string]string{
	corev1.LabelOSStable:   "beta.kubernetes.io/os",
	corev1.LabelArchStable: "beta.kubernetes.io/arch",
}

// nodeFrom returns the Node as its agent describes it. Taints, annotations and labels that the agent cannot set stay as
// they were.
func nodeFrom(before *corev1.Node, req link.Registration) *corev1.Node {
	node := &corev1.Node{}
	if before != nil {
		node = before.DeepCopy()
	}
	node.Name = req.Node.Name
	labels := map[string]string{corev1.LabelHostname: node.Name}
	for key, older := range agentLabels {
		if value, ok := req.Node.Labels[key]; ok {
			labels[key] = value
			labels[older] = value
		}
	}
	node.Labels = merged(node.Labels, labels)
	node.Annotations = merged(node.Annotations, map[string]string{AddressAnnotation: req.Address})
	machine := req.Node.Annotations[object.MachineAnnotation]
	if machine != "" && node.Annotations[object.MachineAnnotation] == "" {
		node.Annotations[object.MachineAnnotation] = machine
	}
	node.Status = req.Node.Status
	completeNode(node)
	return node
}

func merged(old, newer map[string]string) map[string]string {
	out := make(map[string]string, len(old)+len(newer)+1)
	maps.Copy(out, old)
	maps.Copy(out, newer)
	return out
}

// AgentAddress returns the address at which a node's agent serves logs, as host:port.
func AgentAddress(view state.Reader, node string) (string, error) {
	n, ok := state.Get[*corev1.Node](view, state.Key{Name: node})
	if !ok || n.Annotations[AddressAnnotation] == "" {
		why := fmt.Sprintf("node %s has not said where its agent can be reached", node)
		return "", apierrors.NewServiceUnavailable(why)
	}
	return n.Annotations[AddressAnnotation], nil
}

// adopt stores the Pods that run on an unknown node. This is how a server that has lost its data learns what runs.
// Owner references are dropped, because the owners were lost, too; controllers adopt the Pods again by their labels. A
// server that has known its cluster for long has not lost its data, so it adopts nothing: the node could have invented
// the Pods. Addresses outside the node's range are ignored.
func adopt(tx *state.Txn, cluster *object.Cluster, node *corev1.Node, req link.Registration) (n int) {
	if cluster.Status.Revision != "" && time.Since(cluster.CreationTimestamp.Time) > rebuildTime {
		return 0
	}
	for i := range req.Pods {
		pod := req.Pods[i].DeepCopy()
		if pod.Name == "" || pod.Namespace == "" || pod.UID == "" {
			continue
		}
		if there, ok := state.Get[*corev1.Pod](tx, state.KeyOf(pod)); ok {
			if there.Spec.NodeName != "" {
				continue // it is known, and runs here or elsewhere
			}
			tx.Delete(there)
		}
		pod.Spec.NodeName = req.Node.Name // the node may have had another name when the Pod was created
		dropForeignAddresses(&pod.Status, pod, node)
		concealLastLines(tx, pod, &pod.Status)
		pod.OwnerReferences = nil
		pod.ResourceVersion = ""
		pod.ManagedFields = nil
		tx.Create(pod)
		n++
	}
	return n
}
