package object

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// BuildsLevel added images that are built from the repository.
const BuildsLevel = 8

// BuiltImageHost begins the name of every built image. The top-level domain is reserved, so no registry has this name.
const BuiltImageHost = "build.mainstay.invalid"

// BuildHashLength is 96 bits, in hexadecimal digits.
const BuildHashLength = 24

// BuiltImage returns the name of the image that a namespace builds from inputs with a hash.
func BuiltImage(namespace, hash string) string { return BuiltImageHost + "/" + namespace + ":" + hash }

// IsBuiltImage reports whether an image reference has BuiltImageHost, so that it must not be pulled.
func IsBuiltImage(ref string) bool {
	host, _, hasPath := strings.Cut(ref, "/")
	return hasPath && strings.EqualFold(host, BuiltImageHost)
}

// ParseBuiltImage is the reverse of BuiltImage. ok is false for any name that BuiltImage does not return.
func ParseBuiltImage(ref string) (namespace, hash string, ok bool) {
	rest, isBuilt := strings.CutPrefix(ref, BuiltImageHost+"/")
	namespace, hash, _ = strings.Cut(rest, ":")
	isHash := len(hash) == BuildHashLength && strings.Trim(hash, "0123456789abcdef") == ""
	if !isBuilt || !isHash || namespace == "" || strings.Contains(namespace, "/") {
		return "", "", false
	}
	return namespace, hash, true
}

// ImageBuild declares an image that the nodes build from a Dockerfile. Several with the same inputs have one image.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ImageBuild struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec ImageBuildSpec `json:"spec"`
}

// ImageBuildSpec holds the inputs of a build. None of its values is secret.
type ImageBuildSpec struct {
	// Image is the name by which the containers of the namespace refer to the result. The loader replaces it there with
	// Resolved.Image.
	Image string `json:"image"`
	// Context is a directory, relative to the repository's root, or a Git address as URL#REF:DIRECTORY.
	Context string `json:"context"`
	// Dockerfile is relative to the context. It defaults to Dockerfile, unless DockerfileInline is set.
	Dockerfile       string `json:"dockerfile,omitempty"`
	DockerfileInline string `json:"dockerfileInline,omitempty"`

	Target  string            `json:"target,omitempty"`
	Args    map[string]string `json:"args,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`  // of the image
	Network string            `json:"network,omitempty"` // "" or BuildNetworkNone
	NoCache bool              `json:"noCache,omitempty"`
	Pull    bool              `json:"pull,omitempty"` // base images are pulled even if the builder has them

	Secrets          []BuildSecret                 `json:"secrets,omitempty"`
	ImagePullSecrets []corev1.LocalObjectReference `json:"imagePullSecrets,omitempty"` // for base images

	// Resolved is set by the loader.
	Resolved ResolvedBuild `json:"resolved,omitzero"`
}

// BuildNetworkNone gives the steps of a build no network.
const BuildNetworkNone = "none"

// BuildSecret offers a key of a Secret in the namespace to `RUN --mount=type=secret,id=ID`.
type BuildSecret struct {
	ID         string `json:"id"`
	SecretName string `json:"secretName"`
	Key        string `json:"key"`
}

// ResolvedBuild is what follows from an ImageBuild and the files of its commit.
type ResolvedBuild struct {
	Image string `json:"image"` // see BuiltImage
	Hash  string `json:"hash"`  // of all inputs
	// SecretsDigest changes with the ciphertexts of the secrets. The engine's cache does not notice such a change.
	SecretsDigest string `json:"secretsDigest,omitempty"`
	// Commit is that of a context in another repository.
	Commit  string       `json:"commit,omitempty"`
	Context BuildContext `json:"context"`
}

// BuildContext describes the files that a build reads, and the tar archive that holds them.
type BuildContext struct {
	Digest string `json:"digest"` // of the Dockerfile, and of each file's path, mode and content
	Files  int32  `json:"files"`
	Bytes  int64  `json:"bytes"`
	// Narrowed is set if the archive has only the files that the Dockerfile's own instructions read.
	Narrowed bool `json:"narrowed,omitempty"`
	// DockerfilePath is the Dockerfile's path in its repository, for messages. It is "" if the Dockerfile is inline.
	DockerfilePath string `json:"dockerfilePath,omitempty"`
	// ArchiveDockerfile is the Dockerfile's path in the archive: BuildKit's option filename.
	ArchiveDockerfile string `json:"archiveDockerfile"`
	// ArchiveDir is the directory of the archive that holds the context, or "" for its root: BuildKit's option
	// contextsubdir. It keeps a Dockerfile that is not part of the context away from `COPY .`.
	ArchiveDir string `json:"archiveDir,omitempty"`
}
