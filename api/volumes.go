package api

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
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
		if volume := volumes.Named(view, claim); volume != nil {
			found[name] = *volume
		}
	}
	for _, claim := range object.Claims(declared) {
		add(claim)
	}
	if maker, _ := tables.Owners(view, pod); maker != nil {
		if set, ok := maker.(*appsv1.StatefulSet); ok {
			for i := range set.Spec.VolumeClaimTemplates {
				add(set.Spec.VolumeClaimTemplates[i].Name + "-" + pod.Name)
			}
		}
	}
	return found
}

// adoptVolumes stores the reported volumes that this server does not know, because it has lost its data or has given up
// on the node. Claims find their volumes again by name.
func adoptVolumes(tx *state.Txn, node string, reported []corev1.PersistentVolume) {
	if tables.Level(tx) < object.KindFor[*corev1.PersistentVolume]().Since {
		return
	}
	for i := range reported {
		volume := &reported[i]
		known, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: volume.Name})
		switch {
		case !object.MadeVolume(volume) || len(validation.IsDNS1123Subdomain(volume.Name)) > 0:
		case !ok:
			tx.Create(adoptedVolume(volume, node))
		case moved(tx, known, node):
			there := known.DeepCopy()
			there.Spec.NodeAffinity = object.OnNode(node)
			tx.Update(there)
		default:
			volumes.UsedOn(tx, volume.Name, node)
		}
	}
}

// adoptedVolume returns the object to store for a reported volume. The claim may have been recreated, so it is referred
// to by name only. Mount options and attributes must come from the repository; otherwise one node could make another
// mount anything.
func adoptedVolume(reported *corev1.PersistentVolume, node string) *corev1.PersistentVolume {
	volume := &corev1.PersistentVolume{Spec: *reported.Spec.DeepCopy()}
	volume.Name, volume.CreationTimestamp = reported.Name, reported.CreationTimestamp
	if ref := volume.Spec.ClaimRef; ref != nil {
		volume.Spec.ClaimRef = &corev1.ObjectReference{
			APIVersion: ref.APIVersion,
			Kind:       ref.Kind,
			Namespace:  ref.Namespace,
			Name:       ref.Name,
		}
	}
	if volume.Spec.NodeAffinity != nil || volume.Spec.CSI.Driver == object.LocalVolumes {
		volume.Spec.NodeAffinity = object.OnNode(node)
	} else {
		volume.Annotations = map[string]string{object.NodesAnnotation: node}
		volume.Spec.CSI.VolumeAttributes, volume.Spec.MountOptions = nil, nil // volumes.Bind sets them again
	}
	volume.Status.Phase = corev1.VolumeReleased
	return volume
}

// moved reports whether the volume's machine has been renamed to node: the store places the volume on a different node,
// which no longer exists.
func moved(r state.Reader, volume *corev1.PersistentVolume, node string) bool {
	before := object.VolumeNode(volume)
	if before == "" || before == node || !object.MadeVolume(volume) {
		return false
	}
	_, exists := state.Get[*corev1.Node](r, state.Key{Name: before})
	return !exists
}

// toErase returns the names of the volumes whose data a node must delete, sorted.
func toErase(view state.Reader, node string) (names []string) {
	for volume := range state.ListBy(view, tables.DoomedVolumes, node) {
		names = append(names, volume.Name)
	}
	slices.Sort(names)
	return names
}

// toGrow returns the volumes on a node that must be expanded, with their target capacity.
func toGrow(view state.Reader, node string) map[string]resource.Quantity {
	var growing map[string]resource.Quantity
	for claim := range state.ListBy(view, tables.GrowingClaims, "") {
		volume, ok := state.Get[*corev1.PersistentVolume](view, state.Key{Name: claim.Spec.VolumeName})
		if !ok || object.VolumeNode(volume) != node {
			continue
		}
		if growing == nil {
			growing = map[string]resource.Quantity{}
		}
		growing[volume.Name] = *volume.Spec.Capacity.Storage()
	}
	return growing
}

// newOrders reports whether resp has an order to erase or expand a volume that the node cannot have seen yet. Only such
// an order ends a poll; older ones go out with the next answer. Otherwise every poll of an agent that does not support
// volumes would return at once.
func newOrders(view state.Reader, req *link.PodsRequest, resp *link.PodsResponse) bool {
	unseen := func(name string) bool {
		volume, ok := state.Get[*corev1.PersistentVolume](view, state.Key{Name: name})
		if !ok {
			return false
		}
		version, err := parseVersion(volume.ResourceVersion)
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
	return false
}

// volumeOrders returns the nodes that must erase or expand a volume after a change.
func volumeOrders(c state.Change[*corev1.PersistentVolume]) []string {
	switch {
	case c.New == nil:
		return nil
	case c.New.Annotations[object.EraseAnnotation] == "true",
		c.Old != nil && c.Old.Spec.Capacity.Storage().Cmp(*c.New.Spec.Capacity.Storage()) < 0:
		return object.VolumeNodes(c.New)
	}
	return nil
}

// reportVolume records a node's report about a volume. The volume's object is deleted once every node has erased it.
func reportVolume(tx *state.Txn, node string, report link.VolumeReport) {
	volume, ok := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: report.Name})
	if !ok || !slices.Contains(object.VolumeNodes(volume), node) {
		return
	}
	switch {
	case report.Erased && volume.Annotations[object.EraseAnnotation] == "true":
		volumes.Erased(tx, volume, node)
	case !report.Erased && !report.Capacity.IsZero():
		noteMade(tx, volume)
		reportCapacity(tx, volume, report)
	}
}

// noteMade records that a single-node volume has been created on its node.
func noteMade(tx *state.Txn, volume *corev1.PersistentVolume) {
	if object.VolumeNode(volume) == "" || volume.Annotations[object.MadeAnnotation] == "true" {
		return
	}
	made := volume.DeepCopy()
	metav1.SetMetaDataAnnotation(&made.ObjectMeta, object.MadeAnnotation, "true")
	tx.Update(made)
}

// reportCapacity writes a volume's current capacity to the status of its claim.
func reportCapacity(tx *state.Txn, volume *corev1.PersistentVolume, report link.VolumeReport) {
	claim := volumes.Claim(tx, volume)
	if claim == nil || claim.Spec.VolumeName != volume.Name {
		return
	}
	changed := *claim
	changed.Status.Capacity = corev1.ResourceList{corev1.ResourceStorage: report.Capacity}
	if report.Capacity.Cmp(*volume.Spec.Capacity.Storage()) >= 0 {
		grown := func(c corev1.PersistentVolumeClaimCondition) bool {
			return c.Type == corev1.PersistentVolumeClaimFileSystemResizePending
		}
		changed.Status.Conditions = slices.DeleteFunc(slices.Clone(claim.Status.Conditions), grown)
	}
	tx.SetStatus(&changed)
}
