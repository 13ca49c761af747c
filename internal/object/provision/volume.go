package provision

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Annotations of a PersistentVolume.
const (
	// KeptUntilAnnotation is when the data of a released volume may be deleted, in RFC 3339.
	KeptUntilAnnotation = "mainstay.dev/kept-until"
	// EraseAnnotation is "true" when the volume's node must delete its data.
	EraseAnnotation = "mainstay.dev/erase"
	// PendingDeletionAnnotation is set once the data is due for deletion, even if a Pod still uses it. No
	// claim can bind the volume again.
	PendingDeletionAnnotation = "mainstay.dev/unwanted"
	// ProvisionedAnnotation is "true" once the volume's node has reported that the data exists. Data that is missing
	// after that counts as lost, and is not replaced by an empty volume.
	ProvisionedAnnotation = "mainstay.dev/made"
	// MissingAnnotation is "true" while the volume's node reports that previously provisioned data is gone.
	MissingAnnotation = "mainstay.dev/missing"
	// NodesAnnotation lists, separated by commas, the nodes that have used the volume. It is set only on volumes that
	// any node can mount. Each listed node must clean up before the PersistentVolume is removed.
	NodesAnnotation = "mainstay.dev/nodes"
	// FormerClaimsAnnotation lists, separated by commas and oldest first, the claims that were bound to the volume
	// before its current claim. They are all in the same namespace. A new claim with one of these names is bound to the
	// volume again.
	FormerClaimsAnnotation = "mainstay.dev/former-claims"
)

// FormerClaims returns the names in a volume's FormerClaimsAnnotation.
func FormerClaims(volume *corev1.PersistentVolume) []string {
	if volume.Spec.ClaimRef == nil {
		return nil
	}
	return strings.FieldsFunc(volume.Annotations[FormerClaimsAnnotation], func(r rune) bool { return r == ',' })
}

// The values of PendingDeletionAnnotation.
const (
	DeletionRequested = "true"      // requested by a commit message; the commit may still be rolled back
	DeletionWithPod   = "ephemeral" // deleted together with its Pod
)

// EphemeralAnnotation of a PersistentVolumeClaim is "true" if the claim was created for a Pod's ephemeral volume. Its
// data is deleted with the Pod.
const EphemeralAnnotation = "mainstay.dev/ephemeral"

// IsEphemeral reports whether a claim's data is deleted with the claim, and is neither backed up nor moved.
func IsEphemeral(claim *corev1.PersistentVolumeClaim) bool {
	return claim.Annotations[EphemeralAnnotation] == "true" || object.SettingsOf(claim).EphemeralVolumes
}

// EphemeralAttribute of a local volume is the namespace with EphemeralVolumes that it was created for. Nodes keep
// attributes, so the attribute outlives a rebuild.
const EphemeralAttribute = "mainstay.dev/preview"

// IsOfEphemeralNamespace reports whether a volume has the EphemeralAttribute, and still belongs to that namespace.
func IsOfEphemeralNamespace(volume *corev1.PersistentVolume) bool {
	if !IsProvisionedVolume(volume) || volume.Spec.ClaimRef == nil {
		return false
	}
	namespace := volume.Spec.CSI.VolumeAttributes[EphemeralAttribute]
	return namespace != "" && namespace == volume.Spec.ClaimRef.Namespace
}

// VolumesDisk is the entry in a node's capacity for the size of the disk that holds its volumes.
const VolumesDisk corev1.ResourceName = "mainstay.dev/volumes-disk"

// ExceedsDisk returns the size of a node's volume disk, and whether the volume is on that disk and exceeds the disk's
// size.
func ExceedsDisk(volume *corev1.PersistentVolume, node *corev1.Node) (disk resource.Quantity, exceeds bool) {
	disk, known := node.Status.Capacity[VolumesDisk]
	onDisk := IsProvisionedVolume(volume) && volume.Spec.CSI.Driver == LocalVolumes && VolumeNode(volume) == node.Name
	return disk, known && onDisk && volume.Spec.Capacity.Storage().Cmp(disk) > 0
}

// DefaultKeepVolumes is how long the data of released volumes is kept by default.
const DefaultKeepVolumes = 30 * 24 * time.Hour

// IsProvisionedVolume reports whether Mainstay provisioned a volume, and so may delete its data.
func IsProvisionedVolume(volume *corev1.PersistentVolume) bool {
	return volume.Spec.CSI != nil &&
		(volume.Spec.CSI.Driver == LocalVolumes || volume.Spec.CSI.Driver == DockerVolumes)
}

// VolumeNodes returns the node that holds a volume's data or, if any node can mount it, every node that has used it.
func VolumeNodes(volume *corev1.PersistentVolume) []string {
	if node := VolumeNode(volume); node != "" {
		return []string{node}
	}
	return strings.FieldsFunc(volume.Annotations[NodesAnnotation], func(r rune) bool { return r == ',' })
}

// IsSharedVolume reports whether Pods on several nodes may use a volume with these access modes at the same time.
func IsSharedVolume(modes []corev1.PersistentVolumeAccessMode) bool {
	return slices.Contains(modes, corev1.ReadWriteMany) || slices.Contains(modes, corev1.ReadOnlyMany)
}

// Claims yields the volume name and the claim name of each of a Pod's volumes that uses a PersistentVolumeClaim.
func Claims(pod *corev1.Pod) iter.Seq2[string, string] {
	return func(yield func(volume, claim string) bool) {
		for i := range pod.Spec.Volumes {
			v := &pod.Spec.Volumes[i]
			claim := ""
			switch {
			case v.PersistentVolumeClaim != nil:
				claim = v.PersistentVolumeClaim.ClaimName
			case v.Ephemeral != nil:
				claim = pod.Name + "-" + v.Name
			default:
				continue
			}
			if !yield(v.Name, claim) {
				return
			}
		}
	}
}

// VolumeNode returns the node that holds a volume's data, "" if the volume can be mounted on any node.
func VolumeNode(volume *corev1.PersistentVolume) string {
	affinity := volume.Spec.NodeAffinity
	if affinity == nil || affinity.Required == nil || len(affinity.Required.NodeSelectorTerms) != 1 {
		return ""
	}
	term := &affinity.Required.NodeSelectorTerms[0]
	// Declared volumes name their node by the hostname label, which is always the node's name.
	return cmp.Or(onlyValue(term.MatchFields, nodeNameField), onlyValue(term.MatchExpressions, corev1.LabelHostname))
}

// onlyValue returns the one value that requirements allow for a key, "" if they name none or several.
func onlyValue(requirements []corev1.NodeSelectorRequirement, key string) string {
	for _, r := range requirements {
		if r.Key == key && r.Operator == corev1.NodeSelectorOpIn && len(r.Values) == 1 {
			return r.Values[0]
		}
	}
	return ""
}

// VolumeAffinityFor returns the affinity of a volume whose data is on one node.
func VolumeAffinityFor(node string) *corev1.VolumeNodeAffinity {
	byName := corev1.NodeSelectorRequirement{
		Key:      nodeNameField,
		Operator: corev1.NodeSelectorOpIn,
		Values:   []string{node},
	}
	return &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
		NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchFields: []corev1.NodeSelectorRequirement{byName}}},
	}}
}

const nodeNameField = "metadata.name"
