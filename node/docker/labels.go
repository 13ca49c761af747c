package docker

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Labels of every container that this package creates. They identify the container. With its private labels, they are
// enough to recognize the whole Pod without any other state.
const (
	labelCluster   = "mainstay.dev/cluster"
	labelNamespace = "mainstay.dev/namespace"
	labelPod       = "mainstay.dev/pod-name"
	labelUID       = "mainstay.dev/pod-uid"
	labelOwner     = "mainstay.dev/owner" // Kind/name of the controller
	labelContainer = "mainstay.dev/container"
	labelAttempt   = "mainstay.dev/attempt"
	labelCreated   = "mainstay.dev/created" // RFC 3339 with nanoseconds: the engine lists only whole seconds
)

// sandboxName takes the place of a container's name in the labels of a sandbox. No container of a Pod can have this
// name, because container names are lower case.
const sandboxName = "POD"

// identity is one container's identity, as its labels hold it.
type identity struct {
	uid       types.UID
	container string // sandboxName for the sandbox
	attempt   int
	created   time.Time
}

// withoutStatus returns the Pod as labels store it: without its status.
func withoutStatus(p *corev1.Pod) *corev1.Pod {
	p = p.DeepCopy()
	p.Status = corev1.PodStatus{}
	p.ResourceVersion = ""
	p.ManagedFields = nil
	return p
}

// containerLabels returns the labels for a container of the Pod.
func (e *engine) containerLabels(p *corev1.Pod, container string, attempt int) (map[string]string, error) {
	manifest, err := json.Marshal(withoutStatus(p))
	if err != nil {
		return nil, fmt.Errorf("encode pod %s: %w", podName(p), err)
	}
	labels := map[string]string{
		labelCluster:   e.cluster,
		labelNamespace: p.Namespace,
		labelPod:       p.Name,
		labelUID:       string(p.UID),
		labelContainer: container,
		labelAttempt:   strconv.Itoa(attempt),
		labelCreated:   time.Now().UTC().Format(time.RFC3339Nano),
		labelManifest:  string(manifest),
	}
	if owner := metav1.GetControllerOfNoCopy(p); owner != nil {
		labels[labelOwner] = owner.Kind + "/" + owner.Name
	}
	return labels, nil
}

// identify returns the identity in a container's labels. It returns false if the container does not belong to this
// cluster, or if its labels are damaged.
func (e *engine) identify(labels map[string]string) (identity, bool) {
	if labels[labelCluster] != e.cluster || labels[labelUID] == "" || labels[labelContainer] == "" {
		return identity{}, false
	}
	attempt, err := strconv.Atoi(labels[labelAttempt])
	if err != nil {
		return identity{}, false
	}
	created, err := time.Parse(time.RFC3339Nano, labels[labelCreated])
	return identity{
		uid:       types.UID(labels[labelUID]),
		container: labels[labelContainer],
		attempt:   attempt,
		created:   created,
	}, err == nil
}

// decodePod returns the Pod from the manifest in a container's labels. If the manifest is corrupt, the Pod has only the
// name, namespace and uid from the other labels.
func decodePod(labels map[string]string) *corev1.Pod {
	p := &corev1.Pod{}
	if err := json.Unmarshal([]byte(labels[labelManifest]), p); err != nil {
		p = &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: labels[labelNamespace], Name: labels[labelPod]}}
	}
	p.UID = types.UID(labels[labelUID])
	return p
}

// containerName returns the name for a container. The name is meant for users, who sort and filter Docker's lists by
// name.
func containerName(p *corev1.Pod, container string, attempt int) string {
	return joinName(container, p.Name, p.Namespace, string(p.UID), strconv.Itoa(attempt))
}

// nameFromLabels returns the name that a container with these labels was created with.
func nameFromLabels(l map[string]string) string {
	return joinName(l[labelContainer], l[labelPod], l[labelNamespace], l[labelUID], l[labelAttempt])
}

func joinName(container, pod, namespace, uid, attempt string) string {
	return strings.Join([]string{"ms", container, pod, namespace, uid, attempt}, "_")
}

// labelFilter returns a filter for this cluster's containers that have the given labels, each written as key=value.
func (e *engine) labelFilter(more ...string) filters.Args {
	args := filters.NewArgs(filters.Arg("label", labelCluster+"="+e.cluster))
	for _, label := range more {
		args.Add("label", label)
	}
	return args
}

// containerOf returns the spec of the Pod's container with that name, or nil if there is none.
func containerOf(p *corev1.Pod, name string) *corev1.Container {
	for c := range podspec.Containers(&p.Spec) {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// hostPorts returns the IPv4 host ports that the Pod's containers declare. SCTP is not forwarded.
func hostPorts(p *corev1.Pod) []podnet.HostPort {
	if p.Spec.HostNetwork {
		return nil
	}
	var ports []podnet.HostPort
	for c := range podspec.Containers(&p.Spec) {
		for _, port := range c.Ports {
			if hostport.AcceptsIPv4(p, port) {
				ports = append(ports, podnet.HostPort{
					HostIP:   parseAddr(port.HostIP),
					HostPort: uint16(port.HostPort),
					Port:     uint16(port.ContainerPort),
					Protocol: port.Protocol,
				})
			}
		}
	}
	return ports
}

// stateOf translates the engine's name for a container's state.
func stateOf(state string) runtime.State {
	switch state {
	case "created":
		return runtime.Created
	case "running", "restarting":
		return runtime.Running
	case "paused":
		return runtime.Paused
	default: // exited, dead, removing
		return runtime.Exited
	}
}
