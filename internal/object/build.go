package object

import (
	"iter"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// FeatureBuilds is in a Node's status.declaredFeatures if its agent builds images, and copies them from other nodes.
const FeatureBuilds = "Builds"

// BuilderLabel chooses the nodes that build. If any node of an architecture has the value "true", only such nodes build
// for it. A node with the value "false" never builds.
const BuilderLabel = "mainstay.dev/builder"

// Build is one built image for one architecture. It outlives its ImageBuild, so that a revert finds the image. It has
// the ImageBuild's namespace, and BuildName returns its name. A controller writes its spec and starts each attempt; the
// builder reports the rest of the status.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Build struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   BuildSpec   `json:"spec"`
	Status BuildStatus `json:"status,omitzero"`
}

// BuildName returns the name of the Build of a built image.
func BuildName(image, architecture string) string {
	return image[strings.LastIndexByte(image, ':')+1:] + "-" + architecture
}

// BuildSpec says what is built, where and why.
type BuildSpec struct {
	Image        string `json:"image"` // as Pods name it
	Architecture string `json:"architecture"`
	// ImageBuild names the object that declared the image, and Inputs is a copy of its spec. Both are empty for an
	// image that was found on a node, until a commit declares it.
	ImageBuild string         `json:"imageBuild,omitempty"`
	Inputs     ImageBuildSpec `json:"inputs,omitzero"`
	Commit     string         `json:"commit,omitempty"` // the newest attempt reads its context from this commit
	Reason     BuildReason    `json:"reason"`

	Attempt int32  `json:"attempt,omitempty"` // counts from 1; 0 before the first attempt
	Node    string `json:"node,omitempty"`    // runs or ran the newest attempt

	// Keepers are the nodes that must keep a copy, whether or not they run the image.
	Keepers []string `json:"keepers,omitempty"`
	// Receivers are the first few nodes that lack the image, and run Pods whose successors need it.
	Receivers []string `json:"receivers,omitempty"`
	// RetiredAt is when the image stopped being declared. It is nil while an ImageBuild declares it.
	RetiredAt *metav1.MicroTime `json:"retiredAt,omitempty"`
	// Release is the newest release that had the image, or 0. A namespace's releases are numbered from 1: each is a set
	// of images with which a revision has converged.
	Release int64 `json:"release,omitempty"`
}

// BuildReason says why the newest attempt of a Build was made.
type BuildReason string

// The reasons for a build.
const (
	BuildDeclared    BuildReason = "Declared"    // a commit has new inputs
	BuildRetried     BuildReason = "Retried"     // it failed, and there is a newer commit
	BuildInterrupted BuildReason = "Interrupted" // the builder was lost, or gave way to its Pods
	BuildCopiesLost  BuildReason = "CopiesLost"  // the image was built before, but no node has it
	BuildAdopted     BuildReason = "Adopted"     // nothing was built, because a node had the image
)

// BuildPhase is how far a Build has come.
type BuildPhase string

// The phases of a Build.
const (
	BuildPending   BuildPhase = "Pending" // it has no builder
	BuildRunning   BuildPhase = "Running"
	BuildSucceeded BuildPhase = "Succeeded"
	BuildFailed    BuildPhase = "Failed"
)

// BuildWait says why a Build is pending.
type BuildWait string

// The reasons to wait.
const (
	BuildersBusy BuildWait = "BuildersBusy" // each builder runs another build
	NoBuilder    BuildWait = "NoBuilder"    // no ready node can build for the architecture
)

// Limits of a BuildStatus, which is stored in the Raft log. Servers cut what is longer.
const (
	MaxBuildSteps        = 64 // the last ones are kept
	MaxBuildStepBytes    = 160
	MaxBuildMessageBytes = 1024
	MaxBuildOutputBytes  = 2048
)

// BuildStatus is the state of the newest attempt.
type BuildStatus struct {
	Phase      BuildPhase   `json:"phase,omitempty"`
	Waiting    BuildWait    `json:"waiting,omitempty"`
	StartedAt  *metav1.Time `json:"startedAt,omitempty"`
	FinishedAt *metav1.Time `json:"finishedAt,omitempty"`
	Steps      []BuildStep  `json:"steps,omitempty"` // those that have started, in that order
	// Digest is the digest of the image's configuration. Building twice gives different bytes, so the first result
	// counts for as long as a node has it.
	Digest  string        `json:"digest,omitempty"`
	Failure *BuildFailure `json:"failure,omitempty"`
	// Interruptions counts the attempts for Spec.Commit that ended without a result.
	Interruptions int32 `json:"interruptions,omitempty"`
	// UnavailableSince is set while no reachable node has the image of a Build that has succeeded.
	UnavailableSince *metav1.Time `json:"unavailableSince,omitempty"`
}

// BuildStep is one step of a build.
type BuildStep struct {
	Name   string `json:"name"` // as the engine names it, such as "[web 2/4] RUN make"
	Done   bool   `json:"done,omitempty"`
	Cached bool   `json:"cached,omitempty"`
}

// BuildFailure says why an attempt failed.
type BuildFailure struct {
	Message string `json:"message"`        // from the engine or the agent; it never quotes what a step printed
	File    string `json:"file,omitempty"` // the Dockerfile's path in the repository; the server fills it in
	Line    int32  `json:"line,omitempty"` // 0 if unknown
	// Output is the end of what the build printed. Only users who may read logs see it.
	Output string `json:"output,omitempty"`
	// Interrupted means that the inputs are not at fault: the build gave way to Pods, or the engine went away.
	Interrupted bool `json:"interrupted,omitempty"`
	// RegistryUnavailable marks an interruption after which the build is retried without limit. It needs OverlapLevel.
	RegistryUnavailable bool `json:"registryUnavailable,omitempty"`
}

// Place returns FILE:LINE, as far as it is known.
func (f *BuildFailure) Place() string {
	if f.File == "" || f.Line == 0 {
		return f.File
	}
	return f.File + ":" + strconv.Itoa(int(f.Line))
}

// BuiltImageEntry returns the entry of a built image in a Node's status.images. A node lists all of its built images,
// regardless of MaxListedImages. This is how servers learn who has a copy, also after a rebuild.
func BuiltImageEntry(image, digest string, sizeBytes int64) corev1.ContainerImage {
	return corev1.ContainerImage{Names: []string{image, image + "@" + digest}, SizeBytes: sizeBytes}
}

// BuiltImagesOf yields the name and the configuration's digest of each built image on a node.
func BuiltImagesOf(node *corev1.Node) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, entry := range node.Status.Images {
			for _, name := range entry.Names {
				image, digest, ok := strings.Cut(name, "@")
				if ok && IsBuiltImage(image) && !yield(image, digest) {
					return
				}
			}
		}
	}
}
