package nodeapi

import (
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// volumesOf returns the volumes of a Pod's claims, by claim name. spec must be the spec that Git declares: volume
// options may hold credentials, which a node must not obtain by inventing a Pod.
func volumesOf(view state.Reader, pod *corev1.Pod, spec *corev1.PodSpec) map[string]corev1.PersistentVolume {
	declared := &corev1.Pod{ObjectMeta: pod.ObjectMeta, Spec: *spec}
	found := map[string]corev1.PersistentVolume{}
	add := func(name string) {
		claim, ok := state.Get[*corev1.PersistentVolumeClaim](view, state.Key{Namespace: pod.Namespace, Name: name})
		if !ok {
			return
		}
		provider := volumes.Provider(view, claim)
		if provider == nil {
			return
		}
		volume := volumes.MountableVolume(view, provider)
		// The scheduler does not see a lender, nor an image claim that did not exist yet.
		isUnchecked := provider != claim || dockeropts.IsImageClaim(pod.Annotations, spec, name)
		if volume == nil || isUnchecked &&
			!slices.Contains([]string{"", pod.Spec.NodeName}, provision.VolumeNode(volume)) {
			return
		}
		project := tables.ProjectOf(view, pod)
		if provider != claim {
			project, _ = state.Get[*corev1.Namespace](view, state.Key{Name: provider.Namespace})
		}
		found[name] = withTakeover(volume, project, provider.Name)
	}
	for _, claim := range provision.Claims(declared) {
		add(claim)
	}
	owner, _ := tables.Owners(view, pod)
	if set, ok := owner.(*appsv1.StatefulSet); ok {
		for i := range set.Spec.VolumeClaimTemplates {
			add(set.Spec.VolumeClaimTemplates[i].Name + "-" + pod.Name)
		}
	}
	return found
}

// describeOtherUsers tells a node beside which Pods one of its Pods may use the volumes in resp.
func describeOtherUsers(resp *nodeproto.ConfigResponse, view state.Reader, pod *corev1.Pod) {
	if len(resp.Volumes) == 0 {
		return
	}
	if predecessor := volumes.Predecessor(view, pod); predecessor != nil {
		resp.Predecessor = predecessor.Name
	}
	leaderRecordsDatabases := tables.Level(view) >= object.OverlapLevel
	for _, name := range slices.Sorted(maps.Keys(resp.Volumes)) {
		key := state.Key{Namespace: pod.Namespace, Name: name}
		if leaderRecordsDatabases && volumes.IsDeclaredShared(view, key) && overlap.MayWrite(&pod.Spec, name) {
			resp.SharedClaims = append(resp.SharedClaims, name)
		}
		claim, _ := state.Get[*corev1.PersistentVolumeClaim](view, key) // it has a volume, so it exists
		for other := range state.ListBy(view, tables.PodsByClaim, key.String()) {
			isNeighbor := other.UID != pod.UID && other.Spec.NodeName == pod.Spec.NodeName
			if !isNeighbor || !volumes.MayStartBeside(view, claim, pod, other) {
				continue
			}
			if resp.Companions == nil {
				resp.Companions = map[string][]types.UID{}
			}
			resp.Companions[name] = append(resp.Companions[name], other.UID)
		}
	}
}

// withTakeover returns the volume of a claim with its dockeropts.TakeoverRecord.Key. project may be nil.
func withTakeover(volume *corev1.PersistentVolume, project *corev1.Namespace, claim string) corev1.PersistentVolume {
	if project == nil || project.Labels[object.ComposeProjectLabel] == "" {
		return *volume
	}
	byClaim, _ := dockeropts.DockerVolumesRecord.Get(project) // validated
	annotated := *volume
	dockeropts.TakeoverRecord.Set(&annotated, &dockeropts.Takeover{
		DockerVolume: byClaim[claim],
		Project:      project.Labels[object.ComposeProjectLabel],
		Adopt:        project.Annotations[dockeropts.AdoptAnnotation] == "true",
	})
	return annotated
}

// volumesToErase returns the names of the volumes whose data a node must delete, sorted.
func volumesToErase(view state.Reader, node string) (names []string) {
	for volume := range state.ListBy(view, tables.VolumesToErase, node) {
		names = append(names, volume.Name)
	}
	slices.Sort(names)
	return names
}

// lineageOf returns the nodeproto.PodsResponse.Lineage of a node.
func lineageOf(view state.Reader, node string) (all []corev1.PersistentVolume) {
	for volume := range state.ListBy(view, tables.VolumesWithLineage, node) {
		meta := metav1.ObjectMeta{Name: volume.Name, Annotations: volume.Annotations}
		all = append(all, corev1.PersistentVolume{ObjectMeta: meta})
	}
	return all
}

// volumesToExpand returns the volumes on a node that must be expanded, with their target capacity.
func volumesToExpand(view state.Reader, node string) map[string]resource.Quantity {
	var capacities map[string]resource.Quantity
	for claim := range state.ListBy(view, tables.ResizingClaims, "") {
		volume, ok := state.Get[*corev1.PersistentVolume](view, state.Key{Name: claim.Spec.VolumeName})
		if !ok || provision.VolumeNode(volume) != node {
			continue
		}
		if capacities == nil {
			capacities = map[string]resource.Quantity{}
		}
		capacities[volume.Name] = *volume.Spec.Capacity.Storage()
	}
	return capacities
}

// hasNewVolumeWork reports whether resp contains a request about a volume that the node cannot have seen
// yet. Only new work completes a poll; older work goes out with the next response. Otherwise every poll of an agent
// that does not support volumes would return immediately.
func hasNewVolumeWork(view state.Reader, req *nodeproto.PodsRequest, resp *nodeproto.PodsResponse) bool {
	unseen := func(name string) bool {
		volume, ok := state.Get[*corev1.PersistentVolume](view, state.Key{Name: name})
		if !ok {
			return false
		}
		version, err := replica.ParseVersion(volume.ResourceVersion)
		return err == nil && version > state.Version(req.After)
	}
	for _, name := range resp.Erase {
		if unseen(name) && !slices.Contains(req.Erase, name) {
			return true
		}
	}
	for name := range resp.Grow {
		if unseen(name) {
			return true
		}
	}
	return slices.ContainsFunc(resp.Lineage, func(volume corev1.PersistentVolume) bool { return unseen(volume.Name) })
}

// nodesWithVolumeWork returns the nodes that may have to work on a volume after a change.
func nodesWithVolumeWork(c state.Change[*corev1.PersistentVolume]) []string {
	switch {
	case c.New == nil:
		return nil
	case c.New.Annotations[provision.EraseAnnotation] == "true",
		c.New.Annotations[object.DataLossAnnotation] != "", volumes.IsSealed(c.New), volumes.IsMissing(c.New),
		c.Old != nil && c.Old.Spec.Capacity.Storage().Cmp(*c.New.Spec.Capacity.Storage()) < 0:
		return provision.VolumeNodes(c.New)
	}
	return nil
}

// reportVolume records a node's report about a volume. The volume's object is deleted once every node has erased it.
func reportVolume(tx *state.Txn, node string, report nodeproto.VolumeReport) {
	volume, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: report.Name})
	if !ok || !slices.Contains(provision.VolumeNodes(volume), node) {
		return
	}
	switch {
	case report.Erased && volume.Annotations[provision.EraseAnnotation] == "true":
		volumes.MarkErased(tx, volume, node)
	case !report.Erased && !report.Capacity.IsZero():
		markVolumeCreated(tx, volume)
		reportCapacity(tx, volume, report)
	}
}

// markVolumeCreated records that a single-node volume has been created on its node.
func markVolumeCreated(tx *state.Txn, volume *corev1.PersistentVolume) {
	if provision.VolumeNode(volume) == "" || volume.Annotations[provision.ProvisionedAnnotation] == "true" {
		return
	}
	tx.Update(object.WithAnnotation(volume, provision.ProvisionedAnnotation, "true"))
}
