// Package link is the protocol between agents and servers: its messages, and the agent's client. It knows neither the
// store nor the runtime. Start at Client.
//
// An agent registers once per process. After that, it polls for the Pods that are bound to its node and reports their
// statuses. Everything is level-triggered: a lost, repeated or reordered request does no harm.
package link

import (
	"math/rand/v2"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Paths of the node endpoints below a server's address. Every request carries the node's client certificate.
const (
	PathRegister = "/mainstay/v1/node/register"
	PathPods     = "/mainstay/v1/node/pods"
	PathReport   = "/mainstay/v1/node/report"
	PathConfig   = "/mainstay/v1/node/config"
	PathPull     = "/mainstay/v1/node/pull"
	PathEvents   = "/mainstay/v1/node/events"
)

// PathLogs is the path below an agent's address where servers read logs: PathLogs{namespace}/{pod}/{container}.
const PathLogs = "/mainstay/v1/logs/"

// Registration tells the server which node this is and which Pods already run on it. If server and agent belong to
// different clusters, the server answers 409.
type Registration struct {
	Cluster string `json:"cluster"`
	// Node has the name, labels, status and last podCIDR of the node. It never has taints, which come only from Git.
	Node    *corev1.Node `json:"node"`
	Address string       `json:"address"` // host:port where the agent serves logs
	// Pods are all Pods on the engine, with their current status. The server adopts them if it does not know the node
	// yet.
	Pods []corev1.Pod `json:"pods"`
	// Volumes are all volumes whose data is on the node, as the node once received them from a server. The server
	// adopts the ones that it does not know. For a volume that Git declares, it adopts only the binding to a claim.
	Volumes []corev1.PersistentVolume `json:"volumes,omitempty"`
	// Records are all records that the node keeps; see RecordsKept. The server adopts them along with the Pods.
	Records map[types.UID]string `json:"records,omitempty"`
}

// Registered is the answer to a Registration. A server that does not know the node any more answers all other requests
// with 404 or 409; the agent then registers again.
type Registered struct {
	PodCIDR string `json:"podCIDR"` // the node's own range
	// ClusterCIDR is the range of all nodes' Pods. If it is empty, the agent uses PodCIDR instead.
	ClusterCIDR string `json:"clusterCIDR,omitempty"`
	// DNS is the address that resolves names when the node itself does not. Empty: there is none.
	DNS     string `json:"dns,omitempty"`
	Adopted int    `json:"adopted"` // how many of the Pods the server adopted
	// Store identifies the store that the versions in all answers refer to. When it changes, the agent must register
	// again.
	Store string `json:"store,omitempty"`
	// Version is a store version that contains the complete registration. The agent must not poll a server that has not
	// reached it.
	Version uint64 `json:"version,omitempty"`
	// Servers lists the addresses of all servers as host:port; see Client.Learn.
	Servers []string `json:"servers,omitempty"`
}

// FirstWait returns a random time up to wait, for the first long poll and for the first one after a failure. Later
// polls use wait itself. Without this, thousands of agents that connect at the same moment, such as after a server's
// start, would keep polling at the same moments.
func FirstWait(wait time.Duration) metav1.Duration { return metav1.Duration{Duration: rand.N(wait)} }

// PodsRequest asks for the Pods of this node. The server answers as soon as something differs from Have or Pull, at the
// latest after Wait. The request is also the node's heartbeat. An empty resourceVersion in Have means that the agent
// knows the Pod only from the engine; it always differs.
type PodsRequest struct {
	Node string `json:"node"`
	// After is the newest store version that the agent has seen. The server never answers with an older one.
	After uint64               `json:"after"`
	Have  map[types.UID]string `json:"have"`            // resourceVersion by uid
	Pull  []string             `json:"pull,omitempty"`  // as in the last answer
	Erase []string             `json:"erase,omitempty"` // as in the last answer
	Wait  metav1.Duration      `json:"wait"`
	// Records is nil if the agent cannot keep records.
	Records *RecordsKept `json:"records,omitempty"`
}

// PodsResponse is the difference between Have and what the server wants here.
type PodsResponse struct {
	Store   string       `json:"store,omitempty"` // as in Registered
	Version uint64       `json:"version"`
	Pods    []corev1.Pod `json:"pods,omitempty"` // new or changed
	// Gone lists the uids of Have that must stop. An agent never stops a Pod without this explicit instruction.
	Gone []types.UID `json:"gone,omitempty"`
	// Pull lists all images that the node should pull ahead, for Pods that are not bound to it yet. It is sorted; see
	// object.PullAnnotation.
	Pull []string `json:"pull,omitempty"`
	// Erase names the volumes whose data the node must delete, sorted. Nothing else ever deletes a volume's data.
	Erase []string `json:"erase,omitempty"`
	// Grow maps the name of each volume on the node that is too small to the capacity that it should have.
	Grow map[string]resource.Quantity `json:"grow,omitempty"`
	// Records is nil if the node's records are up to date.
	Records *RecordChanges `json:"records,omitempty"`
	// Servers is the same as in Registered.
	Servers []string `json:"servers,omitempty"`
	// Authority identifies the CA that signs certificates, together with all trusted CAs. If it differs from what the
	// agent has stored, the agent must renew its certificate.
	Authority string `json:"authority,omitempty"`
}

// Report carries the newest statuses, and the Pods that were removed from the node for good. A successful answer means
// that all of it is durable; otherwise the agent must send it again. Entries for Pods that the server does not know any
// more are ignored.
type Report struct {
	Node string `json:"node"`
	// NodeStatus is nil if nothing has changed. Without a capacity, only the conditions in it have changed.
	NodeStatus *corev1.NodeStatus      `json:"nodeStatus,omitempty"`
	Statuses   map[types.UID]PodStatus `json:"statuses,omitempty"`
	Removed    []PodRef                `json:"removed,omitempty"`
	Volumes    []VolumeReport          `json:"volumes,omitempty"` // only changed volumes
}

// VolumeReport describes the state of a volume on its node.
type VolumeReport struct {
	Name     string            `json:"name"`
	Capacity resource.Quantity `json:"capacity"`         // after it has grown
	Erased   bool              `json:"erased,omitempty"` // its data is gone
}

// PodRef identifies one Pod.
type PodRef struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
}

// PodStatus is the status of one Pod.
type PodStatus struct {
	PodRef
	Status corev1.PodStatus `json:"status"`
	// Debug has the specs of the debug containers in Status.
	Debug []corev1.EphemeralContainer `json:"debug,omitempty"`
}

// ConfigRequest asks for the ConfigMaps and Secrets that a Pod refers to. The Pod must be bound to the node.
type ConfigRequest struct {
	Node string `json:"node"`
	Pod  PodRef `json:"pod"`
}

// ConfigResponse holds the existing objects that the Pod refers to in env and envFrom, and the Pod's volumes.
type ConfigResponse struct {
	ConfigMaps []corev1.ConfigMap `json:"configMaps,omitempty"`
	Secrets    []corev1.Secret    `json:"secrets,omitempty"`
	// Volumes holds the volumes of the Pod's claims, by claim name. A claim without a volume is left out.
	Volumes map[string]corev1.PersistentVolume `json:"volumes,omitempty"`
}

// PullRequest asks for the Secrets with which an image can be pulled. If Pod is set, it must be bound to the node, and
// the answer has the Secrets that it names. Otherwise the answer has the Secrets of the Pods for which the node
// pre-pulls the image.
type PullRequest struct {
	Node  string  `json:"node"`
	Image string  `json:"image"` // as written in the Pod
	Pod   *PodRef `json:"pod,omitempty"`
}

// PullResponse holds the requested Secrets that exist. The agent uses them for one pull and never stores them.
type PullResponse struct {
	Secrets []corev1.Secret `json:"secrets,omitempty"`
}

// Events carries Events about this node's Pods. An Event replaces an older one with the same namespace and name, whose
// count was lower.
type Events struct {
	Node   string         `json:"node"`
	Events []corev1.Event `json:"events"`
}
