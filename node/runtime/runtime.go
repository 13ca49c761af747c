// Package runtime is the agent's interface to something that runs Pods. node/docker implements it; runtimetest has an
// in-memory fake, and the tests that every implementation must pass. Nothing here decides what should run.
package runtime

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/netip"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
)

// Runtime runs Pods. Every method is idempotent, safe for concurrent use, and returns when its context ends. A Runtime
// recognizes its containers by labels alone and records its pulls on disk, so a restart loses no state.
type Runtime interface {
	// Info describes the engine and the host it runs on.
	Info(ctx context.Context) (Info, error)

	// Images lists all images on the node. That can take many seconds: call it only when Events report a change.
	Images(ctx context.Context) ([]corev1.ContainerImage, error)

	// Configure sets the address range of the node's Pods. EnsureSandbox fails before the first call. After a call with
	// another range, sandboxes with an address outside it count as stopped, since other Pods have that address now.
	Configure(ctx context.Context, network Network) error

	// RepairNetwork restores whatever was removed or changed by hand in the Pods' network, and touches nothing else.
	// Call it every few seconds: such changes cause no event. It fails before the first call of Configure.
	RepairNetwork(ctx context.Context) error

	// Pods lists all Pods that this cluster's agents have created here and not removed, running or not. A Pod that has
	// only files left is listed with its uid alone.
	Pods(ctx context.Context) ([]Pod, error)

	// EnsureSandbox returns the running sandbox of p. If necessary, it creates the sandbox, starts it and connects it
	// to the network. It replaces a sandbox that has died: containers that still run in the old one's network namespace
	// are killed, and stay listed as exited.
	EnsureSandbox(ctx context.Context, p *corev1.Pod) (Sandbox, error)

	// EndSandbox frees the process, address and host ports of an ended Pod's sandbox. The sandbox and the Pod's
	// containers stay listed, with their logs. It does nothing if there is nothing to free.
	EndSandbox(ctx context.Context, uid types.UID) error

	// EnsureImage makes the image present, as the policy says, and returns its ID. The error is ErrImageNeverPull if
	// the policy is Never and the image is absent, and an *ImageError if a pull has failed. secrets may be nil.
	EnsureImage(ctx context.Context, ref string, policy corev1.PullPolicy, secrets PullSecrets) (string, error)

	// WriteFiles replaces the content of one of the Pod's configMap, secret, downwardAPI or projected volumes, and
	// creates the volume if needed. Running containers see either all of the old files or all of the new ones.
	WriteFiles(ctx context.Context, p *corev1.Pod, volume string, files []File) error

	// StartContainer creates and starts one attempt of a container in the sandbox. If the attempt exists, it is only
	// started; if it has run, nothing is done. An attempt that the engine could not start stays listed as Exited, with
	// a Message that says why. It fails with ErrNoFiles if WriteFiles has not written one of its volumes.
	StartContainer(ctx context.Context, s Sandbox, c ContainerConfig) error

	// StopContainer sends the image's stop signal, then SIGKILL after grace. It does nothing if the container has
	// stopped or does not exist.
	StopContainer(ctx context.Context, id string, grace time.Duration) error

	// UnpauseContainer resumes a container that was paused by hand.
	UnpauseContainer(ctx context.Context, id string) error

	// RestoreLimits sets a running container's limits to those of its spec, without a restart. It fails if the
	// container uses more than that now.
	RestoreLimits(ctx context.Context, id string, c *corev1.Container) error

	// Resize gives a running container the cpu and memory of c, without a restart. From then on, Pods lists it as if it
	// had been started from c. It fails if the container uses more memory than c allows.
	Resize(ctx context.Context, id string, c *corev1.Container) error

	// RemoveContainer removes a container that is not running.
	RemoveContainer(ctx context.Context, id string) error

	// RemovePod removes everything that belongs to a Pod: containers, sandbox, address, volumes. It kills containers
	// that still run.
	RemovePod(ctx context.Context, uid types.UID) error

	// DiskUse measures how much of the node's disk a Pod takes. It is expensive.
	DiskUse(ctx context.Context, p *corev1.Pod) (DiskUse, error)

	// Exec runs a command in a running container and returns its exit code and the first 10 KiB of its output. If ctx
	// ends first, the command and all processes that it has started are killed.
	Exec(ctx context.Context, id string, command []string) (exitCode int, output []byte, err error)

	// Probe is like Exec, but processes that the command has started are always killed when it ends. The error is
	// ErrProbeTimeout if the command runs longer than timeout. The time to start it does not count.
	Probe(ctx context.Context, id string, command []string, timeout time.Duration) (code int, output []byte, err error)

	// Logs streams a container's output. The caller closes it.
	Logs(ctx context.Context, id string, opts LogOptions) (io.ReadCloser, error)

	// Events yields a hint whenever something about a Pod has changed, until ctx ends. The first one has no UID: from
	// then on no change goes unreported, so a caller that lists the Pods now and follows the hints misses nothing. An
	// error ends the sequence. Events may have been lost then, so the caller must start over.
	Events(ctx context.Context) iter.Seq2[Event, error]

	Volumes
	Records
	Cleaner
	Meter
	Sessions
}

// PullSecrets fetches the Secrets whose credentials may be used for a pull. It is called only if an image must be
// pulled, and its result is not kept.
type PullSecrets func(ctx context.Context) ([]corev1.Secret, error)

// ErrNotConfigured is returned by EnsureSandbox and RepairNetwork before Configure was called.
var ErrNotConfigured = errors.New("the node's Pod address range is not known yet")

// ErrNoFiles is wrapped in a MountError for a volume that WriteFiles has not written.
var ErrNoFiles = errors.New("the volume's files were not written yet")

// ErrNotFound is returned by Exec and Logs for a container that does not exist.
var ErrNotFound = errors.New("no such container")

// ErrProbeTimeout is returned by Probe for a command that ran too long.
var ErrProbeTimeout = errors.New("the command timed out")

// ErrImageNeverPull is returned if imagePullPolicy is Never and the image is not on the node.
var ErrImageNeverPull = errors.New("image is not present and its pull policy is Never")

// ConfigError is returned by StartContainer if the container's spec cannot be carried out as it is written.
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
	DNS         netip.Addr // the nameserver for Pods while the gateway does not answer; zero for none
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
	ReservedOverhead resource.Quantity // memory the engine itself needs; zero if unknown
	Room             Room
}

// Room describes the host's free resources. A zero Share was not measured, or is unlimited.
type Room struct {
	Memory      Share  // bytes
	ImageFS     Disk   // holds images and containers' writable layers
	NodeFS      []Disk // hold logs and emptyDir volumes; ImageFS may be among them
	PIDs        Share  // process and thread IDs
	Connections Share  // entries in the kernel's table of connections
}

// Share is the free and the total amount of a resource.
type Share struct{ Free, All uint64 }

// Pod is a Pod as recovered from labels.
type Pod struct {
	Pod        *corev1.Pod // as given to EnsureSandbox, but with the current sizes and without a status
	Sandbox    Sandbox     // zero if its container is gone
	Containers []Container // every attempt that still exists, oldest first
}

// Sandbox holds a Pod's network namespace.
type Sandbox struct {
	UID     types.UID // of the Pod
	ID      string
	Running bool
	Held    bool       // it has a process or an address, even if no container can run there
	IP      netip.Addr // the Pod's address; with hostNetwork, the host's
	Created time.Time
}

// State is a container's state.
type State string

const (
	Created State = "created"
	Running State = "running"
	Paused  State = "paused" // by hand
	Exited  State = "exited"
)

// Container is one attempt of one container of a Pod.
type Container struct {
	ID        string
	Name      string
	Attempt   int    // 0 for the first; the newest attempt's number is the restart count
	SpecHash  string // see ContainerHash
	Image     string // as named in the Pod
	ImageID   string
	State     State
	ExitCode  int
	OOMKilled bool
	Altered   bool     // its limits or its restart policy were changed by hand
	Message   string   // why the engine could not start it, in the engine's words
	Env       []string // with the image's variables; nil if unknown. May contain secrets: never print it
	Created   time.Time
	Started   time.Time
	Finished  time.Time
	// Resources are the requests and limits in force. They are nil if the container cannot be resized.
	Resources *corev1.ResourceRequirements
}

// ContainerConfig describes the attempt that StartContainer starts.
type ContainerConfig struct {
	Pod       *corev1.Pod
	Container *corev1.Container // one of Pod's app or init containers
	Attempt   int
	ImageID   string
	Env       []string // NAME=value, every reference resolved
	Command   []string // Container's, with every $(reference) resolved
	Args      []string // likewise
	Account   bool     // mount AccountVolume, which WriteFiles must have created
	// Volumes maps the Pod's claim names to their volumes. A claim that is missing here uses the volume that an earlier
	// container of the Pod was started with.
	Volumes map[string]corev1.PersistentVolume
	// Secrets returns the pull Secrets for an image that is mounted as a volume. It may be nil.
	Secrets func(image string) PullSecrets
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
	Stream     Stream // only this output; Tail still counts the lines of both
}

// Event says that something about a Pod has changed. It is only a hint: list the Pods to know more. Ended exists
// because that list can lag while the engine cleans up after a container, and no traffic should go to the container in
// the meantime.
type Event struct {
	UID    types.UID // of the Pod; "" if any Pod may have changed
	Ended  string    // ID of a container whose process has ended; "" for other changes
	Images bool      // images were added, removed or renamed; then it is not about a Pod
}
