package object

import (
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// NodePoolsLevel added node pools and their machines.
const NodePoolsLevel = 6

const (
	// PoolLabel of a Node names its pool.
	PoolLabel = "mainstay.dev/pool"
	// ScaleDownTaint drains a node whose machine is about to be deleted.
	ScaleDownTaint = "mainstay.dev/scale-down"
	// NodeProviderConfigured is a condition of the Cluster. It is True while the leader has a node provider.
	NodeProviderConfigured = "NodeProviderConfigured"
)

// The defaults of a pool. They match those of Kubernetes' cluster autoscaler.
const (
	DefaultJoinTimeout    = 15 * time.Minute
	DefaultScaleDownAfter = 10 * time.Minute
)

// NodePoolSpec declares machines of one type, which the cluster creates and deletes as its Pods need them.
type NodePoolSpec struct {
	Name string `json:"name"`
	Min  int32  `json:"min,omitempty"`
	Max  *int32 `json:"max,omitempty"` // required, so that nobody forgets it; 0 retires the pool
	// Capacity is what one machine offers to Pods. It counts until a machine has joined and reported its own.
	Capacity corev1.ResourceList `json:"capacity,omitempty"`
	Labels   map[string]string   `json:"labels,omitempty"`
	Taints   []corev1.Taint      `json:"taints,omitempty"`
	// Parameters are passed to the provider, such as a machine type.
	Parameters map[string]string `json:"parameters,omitempty"`
	// JoinTimeout is how long a new machine may take to become a Ready node.
	JoinTimeout *metav1.Duration `json:"joinTimeout,omitempty"`
	// ScaleDownAfter is how long a machine must be unneeded before it is drained.
	ScaleDownAfter *metav1.Duration `json:"scaleDownAfter,omitempty"`
}

// NodePool shows the state of a pool. The leader copies its spec from the Cluster. It outlives its declaration until
// its last Machine is gone.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type NodePool struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   NodePoolSpec   `json:"spec"`
	Status NodePoolStatus `json:"status,omitzero"`
}

// NodePoolStatus is what the leader knows about a pool.
type NodePoolStatus struct {
	Machines int32 `json:"machines"`
	Ready    int32 `json:"ready"`              // machines that are Running, and whose nodes are Ready
	Upcoming int32 `json:"upcoming,omitempty"` // machines that are about to take Pods
	Removed  bool  `json:"removed,omitempty"`  // Git no longer declares the pool
	// Reason and Message describe the pool's worst problem. They are empty if it has none.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Failure is set from when a machine could not be added until one has joined, or none is needed.
	Failure *NodePoolFailure `json:"failure,omitempty"`
	// Observed is what a machine with the pool's present capacity and parameters has reported.
	Observed *ObservedMachine `json:"observed,omitempty"`
}

// NodePoolFailure is the last failure to add a machine.
type NodePoolFailure struct {
	Reason  string      `json:"reason"`
	Message string      `json:"message"`
	At      metav1.Time `json:"at"`
	Count   int32       `json:"count"` // attempts that have failed in a row
}

// ObservedMachine is what an agent reports about its machine, as far as it decides which Pods fit.
type ObservedMachine struct {
	Allocatable corev1.ResourceList `json:"allocatable,omitempty"`
	Labels      map[string]string   `json:"labels,omitempty"`
	Features    []string            `json:"features,omitempty"`
}

// The reasons of a NodePoolStatus.
const (
	PoolNoProvider      = "NoProvider"
	PoolProviderFailing = "ProviderFailing"
	PoolJoinTimeout     = "JoinTimeout"
	PoolAtMaximum       = "AtMaximum"
	PoolDaemonsTooLarge = "DaemonsTooLarge"
	PoolMachinesMissing = "MachinesMissing"
	PoolForeignMachines = "ForeignMachines"
	PoolAboveMaximum    = "AboveMaximum"
)

// Machine is a machine of a pool. It has the name of its node. The leader stores it before it asks the provider for the
// machine, and deletes it after the provider has stopped listing the machine.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Machine struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   MachineSpec   `json:"spec"`
	Status MachineStatus `json:"status,omitzero"`
}

// MachineSpec says what a machine was created as.
type MachineSpec struct {
	Pool string `json:"pool"`
	// Template is a hash of the pool's capacity and parameters at that time. It is empty after a rebuild.
	Template string `json:"template,omitempty"`
}

// MachineStatus says where a machine is in its life.
type MachineStatus struct {
	Phase   MachinePhase `json:"phase"`
	Since   metav1.Time  `json:"since"`             // when the phase began
	Message string       `json:"message,omitempty"` // why the machine stays, or why it is deleted
	// Store is the ClusterStatus.Store that set the phase. A phase from a restored snapshot may be long out of date.
	Store string `json:"store,omitempty"`
	// LocalData names a Pod that keeps data on the machine. It outlasts the Pod's eviction from a node that is down.
	LocalData string `json:"localData,omitempty"`
	// UnneededSince is set while the cluster could do without the machine.
	UnneededSince *metav1.Time `json:"unneededSince,omitempty"`
}

// MachinePhase is a step in the life of a machine.
type MachinePhase string

// The phases of a Machine.
const (
	MachineCreating MachinePhase = "Creating" // the provider has not confirmed it yet
	MachineJoining  MachinePhase = "Joining"  // its node cannot take Pods yet
	MachineRunning  MachinePhase = "Running"
	MachineDraining MachinePhase = "Draining"
	MachineDeleting MachinePhase = "Deleting"
	// MachineMissing is a machine of this cluster whose node has not reported back, for example after a rebuild.
	MachineMissing MachinePhase = "Missing"
	// MachineForeign has this cluster's name at the provider, but may belong to another cluster. It is never deleted.
	MachineForeign MachinePhase = "Foreign"
)

// IsUpcoming reports whether a machine is on its way, and will take Pods soon.
func (m *Machine) IsUpcoming() bool {
	return m.Status.Phase == MachineCreating || m.Status.Phase == MachineJoining
}

// IsLeaving reports whether a machine is on its way out.
func (m *Machine) IsLeaving() bool {
	return m.Status.Phase == MachineDraining || m.Status.Phase == MachineDeleting
}

// The name of a machine is POOL-OWNER-SUFFIX, so it says where the machine belongs even to a cluster that has lost its
// store. The owner is the beginning of the CA's digest: it tells apart two clusters of the same name.
const (
	MachineOwnerLength  = 6
	MachineSuffixLength = 5
	MaxPoolNameLength   = 63 - MachineOwnerLength - MachineSuffixLength - 2
)

// ParseMachineName returns the parts of a machine's name. ok is false for a name that no cluster would choose.
func ParseMachineName(name string) (pool, owner string, ok bool) {
	suffixAt := len(name) - MachineSuffixLength
	ownerAt := suffixAt - 1 - MachineOwnerLength
	if ownerAt < 2 || name[ownerAt-1] != '-' || name[suffixAt-1] != '-' {
		return "", "", false
	}
	owner = name[ownerAt : suffixAt-1]
	if strings.Trim(owner, "0123456789abcdef") != "" {
		return "", "", false
	}
	return name[:ownerAt-1], owner, true
}

// NodePool returns the declared pool of that name, or nil.
func (c *Cluster) NodePool(name string) *NodePoolSpec {
	for i := range c.Spec.NodePools {
		if c.Spec.NodePools[i].Name == name {
			return &c.Spec.NodePools[i]
		}
	}
	return nil
}

// HasNodeProvider reports whether the leader can create machines.
func (c *Cluster) HasNodeProvider() bool {
	return apimeta.IsStatusConditionTrue(c.Status.Conditions, NodeProviderConfigured)
}
