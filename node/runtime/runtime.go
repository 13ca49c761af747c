// Package runtime is the agent's interface to something that runs Pods. node/docker implements it; runtimetest has an
// in-memory fake, and the tests that every implementation must pass. Nothing here decides what should run.
package runtime

import (
	"context"
	"errors"
	"iter"
	"net/netip"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// Runtime runs Pods. Every method is idempotent, safe for concurrent use, and returns when its context ends. A Runtime
// recognizes its containers by labels alone and records its pulls on disk, so a restart loses no state.
type Runtime interface {
	// Info describes the engine and the host it runs on.
	Info(ctx context.Context) (Info, error)

	// Conntrack returns the usage of the host's conntrack table. Unlike Info, it never waits for the engine.
	Conntrack() Share

	// Configure sets the address range of the node's Pods. EnsureSandbox fails before the first call. After a call with
	// another range, sandboxes with an address outside the new range count as stopped, because their addresses may now
	// belong to other Pods.
	Configure(ctx context.Context, network Network) error

	// RepairNetwork restores whatever was removed or changed manually in the Pods' network, and touches nothing else.
	// Call it every few seconds: such changes cause no event. It fails before the first call to Configure.
	RepairNetwork(ctx context.Context) error

	// Pods lists all Pods that this cluster's agents have created here and not removed, running or not. A Pod that has
	// only files left is listed with its uid alone.
	Pods(ctx context.Context) ([]Pod, error)

	// EnsureSandbox returns the running sandbox of p. If necessary, it creates the sandbox, starts it and connects it
	// to the network. It replaces a sandbox that has died: containers that are still running in the old sandbox's
	// network namespace are stopped, and stay listed as exited.
	EnsureSandbox(ctx context.Context, p *corev1.Pod) (Sandbox, error)

	// DisconnectSandbox stops a sandbox, and cuts the containers that still run in its network namespace off from the
	// network. Unlike EndSandbox, it keeps the Pod's volumes.
	DisconnectSandbox(ctx context.Context, s Sandbox) error

	// EndSandbox frees the process, address and host ports of a terminated Pod's sandbox. The sandbox and the Pod's
	// containers stay listed, with their logs. It does nothing if there is nothing to free.
	EndSandbox(ctx context.Context, uid types.UID) error

	// Connections returns the TCP connections from a running sandbox's own network namespace to others.
	Connections(s Sandbox) ([]Connection, error)

	// EnsureImage pulls the image if the pull policy requires it, and returns its ID. The error is ErrImageNeverPull if
	// the policy is Never and the image is absent, and an *ImageError if a pull has failed. secrets may be nil.
	// A built image is never pulled: if it is absent, the *ImageError wraps ErrNotBuilt.
	EnsureImage(ctx context.Context, ref string, policy corev1.PullPolicy, secrets PullSecrets) (string, error)

	// WriteFiles replaces the content of one of the Pod's configMap, secret, downwardAPI or projected volumes, and
	// creates the volume if needed. Running containers see either all of the old files or all of the new ones.
	WriteFiles(ctx context.Context, p *corev1.Pod, volume string, files []File) error

	// StartContainer creates and starts one instance of a container in the sandbox. If the instance already exists, it
	// is only started. If it has already run, nothing is done. An instance that the engine could not start stays listed
	// as Exited, with a Message that says why. StartContainer fails with ErrNoFiles if WriteFiles has not written one
	// of the container's volumes.
	StartContainer(ctx context.Context, s Sandbox, c ContainerConfig) error

	// StopContainer sends the image's stop signal, then SIGKILL after grace. It does nothing if the container has
	// stopped or does not exist.
	StopContainer(ctx context.Context, id string, grace time.Duration) error

	// UnpauseContainer resumes a container that was paused manually.
	UnpauseContainer(ctx context.Context, id string) error

	// RestoreLimits sets a running container's limits to those of its spec, without a restart. It fails if the
	// container's current usage exceeds those limits.
	RestoreLimits(ctx context.Context, id string, c *corev1.Container) error

	// Resize gives a running container the CPU and memory of c, without a restart. From then on, Pods lists the
	// container as if it had been started from c. Resize fails if the container uses more memory than c allows.
	Resize(ctx context.Context, id string, c *corev1.Container) error

	// RemoveContainer removes a container that is not running.
	RemoveContainer(ctx context.Context, id string) error

	// ReleasePod is the quick first part of RemovePod. It removes all containers except the sandbox, and frees the
	// Pod's address, host ports and volumes.
	ReleasePod(ctx context.Context, uid types.UID) error
	// RemovePod removes everything that belongs to a Pod: containers, sandbox, address, volumes. It kills containers
	// that are still running.
	RemovePod(ctx context.Context, uid types.UID) error

	// HasExited reports whether the process of a container that is listed as running is gone. A busy engine takes
	// seconds to notice that. It never waits for the engine.
	HasExited(c Container) bool

	// Exec runs a command in a running container and returns its exit code and the first 10 KiB of its output. If ctx
	// ends first, the command and all processes that it has started are killed.
	Exec(ctx context.Context, id string, command []string) (exitCode int, output []byte, err error)

	// Probe is like Exec, but processes that the command has started are always killed when it ends. The error is
	// ErrProbeTimeout if the command runs longer than timeout. The time to start the command does not count.
	Probe(ctx context.Context, id string, command []string, timeout time.Duration) (code int, output []byte, err error)

	// Events yields a hint whenever something about a Pod has changed, until ctx ends. The first event has no UID.
	// After that event, every change is reported, so a caller that lists the Pods and then follows the events misses
	// nothing. An error ends the sequence. Events may have been lost then, so the caller must start over.
	Events(ctx context.Context) iter.Seq2[Event, error]

	Freezer
}

// PullSecrets fetches the Secrets whose credentials may be used for a pull. It is called only if an image must be
// pulled, and its result is not kept.
type PullSecrets func(ctx context.Context) ([]corev1.Secret, error)

// ErrNotConfigured is returned by EnsureSandbox and RepairNetwork before Configure was called.
var ErrNotConfigured = errors.New("the node's Pod address range is not known yet")

// ErrUnresponsive is wrapped in the error of a call that the engine did not respond to in time. EnsureImage also wraps
// it if the engine is down.
var ErrUnresponsive = errors.New("the Docker Engine did not respond")

// ErrNoFiles is wrapped in a MountError for a volume that WriteFiles has not written.
var ErrNoFiles = errors.New("the volume's files were not written yet")

// ErrNotFound is returned by Exec, Logs and SetAlias for a container that does not exist.
var ErrNotFound = errors.New("no such container")

// ErrNameInUse is returned by SetAlias.
var ErrNameInUse = errors.New("another container has that name")

// ErrProbeTimeout is returned by Probe for a command that ran too long.
var ErrProbeTimeout = errors.New("the command timed out")

// ErrImageNeverPull is returned if imagePullPolicy is Never and the image is not on the node.
var ErrImageNeverPull = errors.New("image is not present and its pull policy is Never")

// ErrImageGone is returned by StartContainer if the container in ContainerConfig.Restarts must be replaced, but its
// image no longer exists.
var ErrImageGone = errors.New("the container's image no longer exists")

// ConfigError is returned by StartContainer if the container's spec cannot be applied as it is written.
type ConfigError struct{ Err error }

func (e *ConfigError) Error() string { return e.Err.Error() }
func (e *ConfigError) Unwrap() error { return e.Err }

// ImageError is a failed pull.
type ImageError struct {
	Image string
	Err   error
}

func (e *ImageError) Error() string { return "pull image " + e.Image + ": " + e.Err.Error() }
func (e *ImageError) Unwrap() error { return e.Err }

// Network holds the cluster addresses that a node needs.
type Network struct {
	PodCIDR netip.Prefix // the range of this node's Pods; its first address is their gateway, the node itself
	// ClusterCIDR is the range of all nodes' Pods: packets to them keep their source address. It defaults to PodCIDR.
	ClusterCIDR netip.Prefix
	ServiceCIDR netip.Prefix // zero if the server is too old to say
	DNS         netip.Addr   // the nameserver for Pods while the gateway does not respond; zero for none
}

// Info describes an engine and its host.
type Info struct {
	Engine           string // name and version, e.g. docker://20.10.24
	OperatingSystem  string
	Architecture     string // a value of GOARCH
	KernelVersion    string
	Capacity         corev1.ResourceList // cpu, memory, ephemeral-storage, and any GPUs, huge pages and VolumesDisk
	Runtimes         []string            // the names of the engine's runtimes, sorted
	LiveRestore      bool
	ReservedOverhead resource.Quantity // memory that the system and the engine need; zero if unknown
	Available        Availability
}

// Availability describes the host's free resources. A zero Share was not measured, or is unlimited.
type Availability struct {
	Memory Share // bytes
	// SpareMemory is what the kernel can free besides Memory.Free, in bytes: by swapping, and from the cache of ZFS.
	SpareMemory uint64
	ImageFS     Disk   // holds images and containers' writable layers
	NodeFS      []Disk // hold logs and emptyDir volumes; ImageFS may be among them
	PIDs        Share  // process and thread IDs
	Conntrack   Share  // entries in the conntrack table
}

// Share is the free and the total amount of a resource.
type Share struct{ Free, Total uint64 }

// IsBelow reports whether less than the given percentage is free.
func (s Share) IsBelow(percent uint64) bool { return s.Free*100 < s.Total*percent }

// Pod is a Pod as recovered from labels.
type Pod struct {
	Pod        *corev1.Pod // the Pod passed to EnsureSandbox, with current sizes and no status
	Sandbox    Sandbox     // zero if the sandbox container is gone
	Containers []Container // every instance that still exists, oldest first
}

// Sandbox holds a Pod's network namespace.
type Sandbox struct {
	UID     types.UID // UID of the Pod
	ID      string
	PID     int // of its process on the host, while it is Running
	Running bool
	Held    bool       // the sandbox still holds a process or an address, even if it is not Running
	IP      netip.Addr // the Pod's address; with hostNetwork, the host's
	Created time.Time

	HasDockerNetwork bool   // Docker has a network that its service asks for
	JoinError        string // why it is not on a network of Docker that its service asks for, or ""
	AddressWarning   string // who may still use an address that its service had on such a network, or ""
	AppliedJoins     string // the message of dockerjoin.Condition; "" while the fields above are unknown
}

// State is a container's state.
type State string

const (
	Created State = "created"
	Running State = "running"
	Paused  State = "paused" // paused manually
	Exited  State = "exited"
)

// Container is one instance of a Pod's container. Each restart creates a new instance, which has the ID of the one
// before if it is Restarted.
type Container struct {
	ID        string
	Name      string
	Alias     string // its name on the engine, unless that is the generated one
	Attempt   int    // instance number, from 0; the newest instance's number is the restart count
	SpecHash  string // see ContainerHash
	Image     string // image reference from the Pod's spec
	ImageID   string
	Digest    string // of the image in the registry that Image names; "" if it is not known to come from there
	State     State
	PID       int // of its main process on the host, while it runs
	ExitCode  int
	OOMKilled bool
	Drifted   bool     // the limits or the restart policy were changed manually
	Message   string   // the engine's start error, or else the termination message
	Env       []string // environment, including the image's; nil if unknown. May hold secrets: never print it
	Created   time.Time
	Started   time.Time
	Finished  time.Time
	// Resources are the requests and limits that are active. They are nil if the container cannot be resized.
	Resources *corev1.ResourceRequirements

	HiddenEnv   []string     // see ContainerConfig. Holds secrets: never print it
	Retries     int          // see ContainerConfig
	HealthCheck *HealthCheck // the image's, if the option healthCheck makes it the readiness probe
	ExposedPort int32        // the lowest TCP port that its image exposes; 0 if there is none
	VolumePaths []string     // the VOLUMEs of its image, sorted
	Restarted   bool         // see ContainerConfig.Restarts. The instance before it is no longer listed
	Signaled    bool         // this Runtime has seen the engine send it a signal, as for `docker stop` or `docker kill`

	DataPaths map[string]string // see dockeropts.VolumePathsRecord; only for a Compose service
}

// HealthCheck is an image's HEALTHCHECK. A zero field is not set. Containers store it as JSON.
type HealthCheck struct {
	Command       []string      `json:"command"`
	Interval      time.Duration `json:"interval,omitempty"`
	Timeout       time.Duration `json:"timeout,omitempty"`
	StartPeriod   time.Duration `json:"startPeriod,omitempty"`
	StartInterval time.Duration `json:"startInterval,omitempty"`
	Retries       int           `json:"retries,omitempty"`
}

// ContainerConfig describes the container instance that StartContainer starts.
type ContainerConfig struct {
	Pod                 *corev1.Pod
	Container           *corev1.Container // one of Pod's app or init containers
	Attempt             int
	ImageID             string
	Env                 []string // NAME=value, every reference resolved
	Command             []string // Container.Command, with every $(reference) resolved
	Args                []string // Container.Args, with every $(reference) resolved
	MountServiceAccount bool     // mount ServiceAccountVolume, which WriteFiles must have created
	// Volumes maps the Pod's claim names to their volumes. A claim that is missing here uses the volume that an earlier
	// container of the Pod was started with.
	Volumes map[string]corev1.PersistentVolume
	// SharedClaims names the claims that must not have a database, because other releases may write to them.
	SharedClaims []string
	// Secrets returns the pull Secrets for an image that is mounted as a volume. It may be nil.
	Secrets func(image string) PullSecrets
	// Restarts is the ID of a stopped container to start again, with its files and its environment. If it is "", or if
	// that is impossible, a new container is created.
	Restarts string
	// BeforeStart is called between creating the container and starting it. It may be nil.
	BeforeStart func()
	// OnSaved is told where data is that files of Git have replaced in a folder. It may be nil.
	OnSaved func(folder string, saved []string)

	Options   dockeropts.ContainerOptions // from Pod's annotations
	HiddenEnv []string                    // NAME=value; kept with the container, but not in its environment or labels
	Retries   int                         // restarts in a row after exits; 0 without Options.Restart
}

// File is a file in a volume.
type File struct {
	Path string // relative to the volume's root; must not escape it with ".."
	Mode os.FileMode
	Data []byte // may be secret: never print it
}

// LogOptions selects from a container's output, as `kubectl logs` does. The zero value selects everything.
type LogOptions struct {
	Follow     bool
	Timestamps bool
	Tail       *int // only the last *Tail lines. 0 with Follow: only new ones; nil: all
	Since      time.Time
	Until      time.Time // only lines before this time; not with Follow or Tail
	Stream     Stream    // only this output; Tail still counts the lines of both
	// StreamNames starts each line with the name of its Stream and a space, before the timestamp.
	StreamNames bool
}

// Event says that something about a Pod has changed. It is only a hint: list the Pods for details. That list can lag
// while the engine cleans up after a container. Exited lets the caller stop sending traffic to the container in the
// meantime.
type Event struct {
	UID    types.UID // UID of the Pod; "" if any Pod may have changed
	Exited string    // ID of a container whose process has exited; "" for other changes
	Images bool      // images were added, removed or renamed; such an event is not about a Pod
	// IsRemoval is set with Images if an image or one of its names was removed.
	IsRemoval bool
}

// Connection is a TCP connection of a Pod.
type Connection struct {
	Port     uint16 // the Pod's own
	Peer     netip.Addr
	PeerPort uint16
	IsClosed bool // the kernel remembers it for a minute
	// AwaitsResponse is a guess: the peer has connected to the Pod, and has recently had the last word.
	AwaitsResponse bool
	IsResponding   bool   // likewise: the Pod has had the last word just now, so more may follow
	Sent, Received uint32 // how many segments with data the Pod has sent and received
}
