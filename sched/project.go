package sched

import (
	"cmp"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// unknownNode is the name of no node.
const unknownNode = "?"

// projectNode returns the only node on which a Pod's project lets it run, or "" if any will do.
func projectNode(r state.Reader, p *corev1.Pod) string {
	if tables.ProjectOf(r, p) != nil && isSurplus(r, p) {
		return unknownNode
	}
	node, isPinned := tables.ProjectNode(r, p)
	switch {
	case !isPinned:
		return ""
	case stoppingOn(r, p, node) != "":
		return unknownNode
	}
	return cmp.Or(node, unknownNode)
}

// stoppingOn returns a Ready node on which a Pod of p's service is stopping, or "". Both Pods would use the same files:
// on another node than home if a host path is a network mount, and at home unless the service allows that.
func stoppingOn(r state.Reader, p *corev1.Pod, home string) string {
	if p.UID == "" { // FindNodes asks for the successor of a running Pod.
		return ""
	}
	_, top := tables.Owners(r, p)
	d, isDeployment := top.(*appsv1.Deployment)
	mayOverlap := !isDeployment || d.Spec.Strategy.Type != appsv1.RecreateDeploymentStrategyType
	for other := range state.List[*corev1.Pod](r, p.Namespace) {
		isStopping := other.DeletionTimestamp != nil && !podstatus.PodFinished(other)
		isHarmless := mayOverlap && other.Spec.NodeName == home
		if !isStopping || isHarmless || tables.ProjectService(other) != tables.ProjectService(p) {
			continue
		}
		if node, ok := state.Get[*corev1.Node](r, state.Key{Name: other.Spec.NodeName}); ok && object.NodeReady(node) {
			return node.Name
		}
	}
	return ""
}

// isSurplus reports whether a Pod's ReplicaSet has enough Pods on nodes, and is about to delete it. That is so when a
// node returns late to a rebuilt cluster. The Pod would start beside the one that it stands in for, on the same files.
func isSurplus(r state.Reader, p *corev1.Pod) bool {
	creator, top := tables.Owners(r, p)
	rs, ok := creator.(*appsv1.ReplicaSet)
	if !ok || p.UID == "" { // FindNodes asks for the successor of a running Pod.
		return false
	}
	d, ok := top.(*appsv1.Deployment)
	if ok && object.ConfigChanges(p.Annotations) == 0 && podcontrol.LostConfigChanges(r, d) > 0 {
		return true // Its Deployment is about to return to the template of the Pods that run.
	}
	missing, selector := ptr.Deref(rs.Spec.Replicas, 1), labels.SelectorFromValidatedSet(rs.Spec.Selector.MatchLabels)
	for other := range state.List[*corev1.Pod](r, p.Namespace) {
		isPlaced := other.Spec.NodeName != "" && podcontrol.CountsAsReplica(other)
		if isPlaced && selector.Matches(labels.Set(other.Labels)) {
			missing--
		}
	}
	return missing <= 0
}

// describeProjectNode explains which node an unschedulable Pod must run on because of its project, or returns "".
func (v *clusterView) describeProjectNode(p *corev1.Pod) string {
	node, isPinned := tables.ProjectNode(v.current, p)
	project := tables.ProjectName(p)
	switch {
	case !isPinned:
		return ""
	case node == "":
		const text = " Project %s has data that only one node has, and the cluster cannot tell which: %s."
		return fmt.Sprintf(text, project, dockeropts.NodeAdvice(""))
	}
	if old := stoppingOn(v.current, p, node); old == node {
		return " The service starts once its old container has stopped."
	} else if old != "" {
		return fmt.Sprintf(" The service starts on node %s once it has stopped on node %s.", node, old)
	}
	return " " + wording.For(p).Text(wording.ProjectNode, project, node, v.describeNodeProblem(node))
}

// nodeOfSharedVolumes returns the node on which a project's claim must get its volume, or "". If one service mounts the
// volumes of two others, those two must not create them on different nodes.
func nodeOfSharedVolumes(r state.Reader, p *corev1.Pod, claim string) string {
	if tables.ProjectOf(r, p) == nil {
		return ""
	}
	groups := claimsByService(r, p.Namespace)
	for related, i := []string{claim}, 0; i < len(related); i++ {
		key := state.Key{Namespace: p.Namespace, Name: related[i]}
		if volume := volumes.LastVolume(r, key); volume != nil && provision.VolumeNode(volume) != "" {
			return provision.VolumeNode(volume)
		}
		groups = slices.DeleteFunc(groups, func(claims []string) bool {
			isRelated := slices.Contains(claims, key.Name)
			if isRelated {
				related = append(related, claims...)
			}
			return isRelated
		})
	}
	return ""
}

// claimsByService returns the claims of each Deployment and each Job in a namespace.
func claimsByService(r state.Reader, namespace string) (groups [][]string) {
	add := func(template *corev1.PodTemplateSpec) {
		var claims []string
		for _, claim := range provision.Claims(&corev1.Pod{Spec: template.Spec}) {
			claims = append(claims, claim)
		}
		groups = append(groups, claims)
	}
	for d := range state.List[*appsv1.Deployment](r, namespace) {
		add(&d.Spec.Template)
	}
	for job := range state.List[*batchv1.Job](r, namespace) {
		add(&job.Spec.Template)
	}
	return groups
}

// lacksImageClaim reports whether a claim is for the VOLUMEs of an image, and does not exist. hasData is set if it is
// about to be created for a volume that it had before.
func lacksImageClaim(r state.Reader, p *corev1.Pod, claim string) (lacks, hasData bool) {
	key := state.Key{Namespace: p.Namespace, Name: claim}
	if _, exists := state.Get[*corev1.PersistentVolumeClaim](r, key); exists ||
		!dockeropts.IsImageClaim(p.Annotations, &p.Spec, claim) {
		return false, false
	}
	return true, volumes.LastVolume(r, key) != nil
}
