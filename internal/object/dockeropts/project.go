package dockeropts

import (
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// Annotations of the Namespace of a Compose project. They are not in the Pods, so changing one restarts nothing, and
// only those who may declare Namespaces can reach a node's Docker volumes.
const (
	// ProjectNodeAnnotation names the node of all Pods with ComposeProjectLabel, except for those of DaemonSets.
	ProjectNodeAnnotation = "compose.mainstay.dev/node"
	// SingleNodeAnnotation is "true" if these Pods have data that only one node has.
	SingleNodeAnnotation = "compose.mainstay.dev/single-node"
	// AssignedNodeAnnotation is that node. The cluster writes it.
	AssignedNodeAnnotation = "mainstay.dev/assigned-node"
	// AdoptAnnotation is "true" if claims use the volumes that Compose has created.
	AdoptAnnotation = "compose.mainstay.dev/adopt"
	// DockerVolumesAnnotation holds a DockerVolume for each claim of a named volume, as a JSON object.
	DockerVolumesAnnotation = "compose.mainstay.dev/volumes"
)

// LenderAnnotation of a claim names a claim of another project, as namespace/name. Pods get that claim's volume, if
// both Namespaces name the same Docker volume. The claim's name is that in DockerVolumesAnnotation, and BorrowerSuffix.
const (
	LenderAnnotation = "compose.mainstay.dev/lender"
	BorrowerSuffix   = ".borrowed"
)

// DockerVolume is the Docker volume that Compose would use in place of a claim.
type DockerVolume struct {
	Name     string `json:"name,omitempty"`
	External bool   `json:"external,omitempty"` // it is always adopted, and must exist
}

// DockerVolumesRecord is the content of a Namespace's DockerVolumesAnnotation.
var DockerVolumesRecord = &record.Annotation[map[string]DockerVolume]{Key: DockerVolumesAnnotation}

// LacksNode reports whether a project must stay on one node, and does not name it.
func LacksNode(namespace *corev1.Namespace) bool {
	return namespace.Annotations[SingleNodeAnnotation] == "true" && namespace.Annotations[ProjectNodeAnnotation] == ""
}

// NodeAdvice returns the remedy for a project that lacks its node. node is the likely one, or "".
func NodeAdvice(node string) string {
	if node == "" {
		return "add `x-mainstay: {node: NAME}` to its Compose file, with the node that has its data"
	}
	return "add `x-mainstay: {node: " + node + "}` to its Compose file"
}

// TakeoverRecord is on the volumes that servers send with a project's Pods.
var TakeoverRecord = &record.Annotation[*Takeover]{Key: "mainstay.dev/takeover"}

// Takeover tells a node where Compose may have left the data of a volume, and whether to use it.
type Takeover struct {
	DockerVolume        // without a name, the data is what the service's old container has mounted at the same path
	Project      string `json:"project"`
	Adopt        bool   `json:"adopt,omitempty"`
}

// Reasons for which a container of a project waits.
const (
	// WaitingForTakeover means that containers or volumes of Compose are in the way. The message says what to do.
	WaitingForTakeover = "WaitingForTakeover"
	// RequestingVolume means that the image has a VOLUME, and asks the servers for the container's image claim.
	RequestingVolume = "RequestingVolume"
)

// ServedByCompose is True for a Pod that is WaitingForTakeover while Compose's containers still run its project.
const ServedByCompose corev1.PodConditionType = "mainstay.dev/ServedByCompose"

// ImagePathsRecord, on an image claim and its volume, has the VOLUMEs of the container that ran last.
var ImagePathsRecord = &record.Annotation[[]string]{Key: "mainstay.dev/image-paths"}

// ImageVolume returns the volume of a Pod that keeps the VOLUMEs of a container's image, or "". It is faster than
// ContainerOptionsOf.
func ImageVolume(annotations map[string]string, container string) string {
	return annotations[ContainerOptionKey(container, "imageVolumes")]
}

// ImageClaims yields the name of each container that keeps its image's VOLUMEs, and the claim for them. Such a claim
// may exist only once a node has requested it.
func ImageClaims(annotations map[string]string, spec *corev1.PodSpec) iter.Seq2[string, string] {
	return func(yield func(container, claim string) bool) {
		for i := range spec.Volumes {
			v := &spec.Volumes[i]
			if v.PersistentVolumeClaim == nil {
				continue
			}
			for c := range podspec.Containers(spec) {
				if ImageVolume(annotations, c.Name) == v.Name && !yield(c.Name, v.PersistentVolumeClaim.ClaimName) {
					return
				}
			}
		}
	}
}

// IsImageClaim reports whether ImageClaims yields a claim.
func IsImageClaim(annotations map[string]string, spec *corev1.PodSpec, claim string) bool {
	for _, name := range ImageClaims(annotations, spec) {
		if name == claim {
			return true
		}
	}
	return false
}

// RequestsClaim reports whether a container of a Pod is waiting for an image claim.
func RequestsClaim(pod *corev1.Pod, claim string) bool {
	for container, name := range ImageClaims(pod.Annotations, &pod.Spec) {
		requests := func(s corev1.ContainerStatus) bool {
			return s.Name == container && s.State.Waiting != nil && s.State.Waiting.Reason == RequestingVolume
		}
		if name == claim && (slices.ContainsFunc(pod.Status.ContainerStatuses, requests) ||
			slices.ContainsFunc(pod.Status.InitContainerStatuses, requests)) {
			return true
		}
	}
	return false
}
