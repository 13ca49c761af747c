package hook

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/events"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/status"
)

// Node is what the agent offers its features. They may keep it, but use its Agent and Routes only from hooks and tasks.
type Node struct {
	Agent
	Name       string
	IP         netip.Addr
	Client     *nodeproto.Client
	Events     *events.Recorder
	Status     *status.Manager
	Checkpoint *checkpoint.File
	Routes     *routing.Follower
	Metrics    *prometheus.Registry // may be nil
	Log        *slog.Logger
}

// Agent is the core, as features see it. It is safe for concurrent use, and ignores the UID of a Pod that has gone.
type Agent interface {
	// Pods returns the node's Pods, ordered by UID.
	Pods() []Pod
	Pod(types.UID) (pod Pod, ok bool)
	// Sync has a Pod's admission and status computed again.
	Sync(types.UID)
	// RetryMounts ends the back-off of a Pod that could not mount a volume.
	RetryMounts(types.UID)
	Evict(types.UID, checkpoint.Eviction)
	// StopPods gracefully stops the containers of all Pods that use a claim. None starts until restart is called.
	StopPods(ctx context.Context, claim types.NamespacedName) (restart func(), err error)
	// EnsureImage gets an image as for a Pod: from an ImageSource, or else from the runtime.
	EnsureImage(ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets) (string, error)
	// PullSecrets fetches the Secrets for an image that no Pod of this node has yet.
	PullSecrets(image string) runtime.PullSecrets
	// Relist asks for a list that shows everything done so far, and returns its number.
	Relist() uint64
	// ReportNode queues the node's status if it has changed. It calls the NodeStatus hooks, so hold no lock of theirs.
	ReportNode()
	// RefreshNode has the node measured and reported in the background.
	RefreshNode()
	// Released is closed once Pods may be changed: a server has responded, or the wait for one has ended.
	Released() <-chan struct{}
}

// Pod is a Pod with its newest local status. It must not be modified.
type Pod struct {
	*corev1.Pod
	IsTerminating bool // a server wants it removed, or does not know it
	IsFinished    bool // it will not restart
	// Vacated is closed once only the sandbox of a Pod is left. See Steps.MustVacate.
	Vacated <-chan struct{}
}

// PodImages returns the images that the Pods on the node run, mount, or are about to run.
func (n *Node) PodImages() (needed []string) {
	for _, pod := range n.Pods() {
		needed = append(needed, runtime.ImagesOf(pod.Pod)...)
		for c := range podspec.Containers(&pod.Spec) {
			pinned, _ := runtime.ImageToRun(pod.Pod, c)
			needed = append(needed, pinned)
		}
		replacements, _ := object.ReplacementImages(pod.Pod)
		needed = append(needed, replacements...)
	}
	return needed
}

// LogFor returns the logger for messages about a Pod.
func (n *Node) LogFor(pod *corev1.Pod) *slog.Logger {
	return n.Log.With("pod", pod.Namespace+"/"+pod.Name)
}
