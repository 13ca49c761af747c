package runtime

import (
	"context"
	"errors"
	"io"
	"net/netip"
)

// Builder is the part of a Runtime that builds images, and copies them to and from other nodes. All names here are
// those of object.BuiltImage. An image gets its name only when it is complete.
type Builder interface {
	// Build builds an image unless the node has it, and returns its BuiltImage.Digest. The error is a *BuildError if
	// the inputs are at fault. Only one call may run at a time.
	Build(ctx context.Context, c BuildConfig) (digest string, err error)

	// BuiltImages lists the built images on the node, sorted by name.
	BuiltImages(ctx context.Context) ([]BuiltImage, error)

	// RemoveBuiltImage removes an image's name, and with it the image, unless another cluster has built it or somebody
	// has tagged it. The error is ErrImageInUse if a container was created from it.
	RemoveBuiltImage(ctx context.Context, name string) error

	// ImageLayers returns the digests of an image's uncompressed layers, the lowest first. The error is
	// ErrNotBuilt if the node lacks the image.
	ImageLayers(ctx context.Context, name string) ([]string, error)

	// ExportImage writes an image for ImportImage, without its lowest skip layers.
	ExportImage(ctx context.Context, name string, skip int, w io.Writer) error

	// ImportImage adds an image that another node exports. It asks only for the layers that this node lacks.
	ImportImage(ctx context.Context, source ImageSource) error

	// PruneBuildCache removes the least recently used parts of the cache that Build has caused, if that has more than
	// keep bytes. It removes no record of another program.
	PruneBuildCache(ctx context.Context, keep int64) error

	// Available is like Info's field, but never waits for the engine. It measures nothing before Info has succeeded.
	Available() Availability
}

// BuildFirewall keeps a build's steps from some addresses, except for DNS.
type BuildFirewall struct {
	Proxies       []netip.AddrPort // are allowed; IPv4
	ClusterRanges []netip.Prefix   // are blocked
	InternetOnly  bool             // also blocks the host and all private addresses
}

// BuildConfig describes a build.
type BuildConfig struct {
	Image string
	// Context writes the tar archive of the build's files. It may be called again, but not concurrently. since is
	// "" or the ContextDigest of an earlier build; see package contexttar.
	Context       func(ctx context.Context, since string, w io.Writer) error
	ContextDigest string
	Series        string // is the same for the builds of one service, whose contexts are similar
	Dockerfile    string // its path in the archive
	Dir           string // the context's directory in the archive; "" for the root

	Target    string
	Args      map[string]string
	Labels    map[string]string
	NoNetwork bool
	Firewall  *BuildFirewall // may be nil
	Untrusted bool           // the engine refuses built images, and downloads without a checksum
	NoCache   bool
	Pull      bool // base images are pulled even if the node has them

	Secrets map[string][]byte // by ID; never print them
	// SecretsDigest keeps RUN from using a result that was cached under another digest. It is not secret.
	SecretsDigest string
	PullSecrets   PullSecrets // for base images; may be nil

	MemoryLimit int64 // bytes for all steps together, where the engine can enforce it; 0 for none
	// Limits is set for a build that gives way to containers and other builds. It holds where MemoryLimit does.
	Limits *BuildLimits
	// Progress is called as the build advances, never concurrently, and not after Build has returned.
	Progress func(BuildProgress)
}

// BuildLimits are in bytes.
type BuildLimits struct {
	Memory int64
	Disk   int64  // what one step may write
	Field  string // the field of the Cluster that sets them
}

// BuildProgress is the new state of a step that has started, or something that it has printed.
type BuildProgress struct {
	Step string // identifies the step; "" for a line about the whole build
	// Output may hold secrets, and may end anywhere. If it is set, the fields below it are not.
	Stream Stream
	Output []byte

	Name   string
	Done   bool
	Cached bool
	// IsTrigger means that the step may be a base image's ONBUILD instruction that reads the context.
	IsTrigger bool
}

// BuildError is a build that has failed because of its inputs, or of a registry.
type BuildError struct {
	Message             string
	Line                int  // in the Dockerfile; 0 if it is unknown
	RegistryUnavailable bool // a later attempt may succeed
}

func (e *BuildError) Error() string { return e.Message }

// BuiltImage is a built image on a node.
type BuiltImage struct {
	Name   string
	Digest string // of its configuration. Unlike the image's ID, it is the same on all engines
	Bytes  int64
}

// ImageSource is an image on another node.
type ImageSource struct {
	Name   string
	Digest string   // see BuiltImage; any other image is refused
	Layers []string // from ImageLayers
	// Open returns what ExportImage writes. It may be called again, but not concurrently.
	Open func(ctx context.Context, skip int) (io.ReadCloser, error)
}

// ErrNotBuilt is wrapped in the error of EnsureImage for a built image that the node lacks.
var ErrNotBuilt = errors.New("the node does not have this image, which is built from the repository")
