package object

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// UsageCheckpoint holds what the leader has measured for a VerticalPodAutoscaler, so that the next leader can continue.
// It has the autoscaler's name. The API does not serve it.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type UsageCheckpoint struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec WorkloadUsage `json:"spec"`
}

// WorkloadUsage is the usage history of one workload.
type WorkloadUsage struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// HoldUntil is set by a rebuild. Until then, a running Pod is changed only if it runs out of memory.
	HoldUntil  metav1.Time                `json:"holdUntil,omitzero"`
	Containers map[string]*ContainerUsage `json:"containers,omitempty"`
}

// ContainerUsage is the usage history of one container, in all Pods of a workload.
type ContainerUsage struct {
	Seconds int64 `json:"seconds"` // how long it has been measured
	Hour    int64 `json:"hour"`    // of the newest sample, since the Unix epoch
	// CPU is a histogram: the seconds spent in each bucket, beginning with FirstBucket. Old seconds count for less.
	CPU         []int64 `json:"cpu,omitempty"`
	FirstBucket int     `json:"firstBucket,omitempty"`
	// Memory has an entry for each of the last days of measurement, newest first.
	Memory []MemoryPeak `json:"memory,omitempty"`
}

// MemoryPeak is the memory of a container during one day, in bytes.
// +k8s:deepcopy-gen=false
type MemoryPeak struct {
	Used   int64 `json:"used,omitempty"`   // the most that was measured
	Needed int64 `json:"needed,omitempty"` // the estimate after an OOM kill, or after a rebuild
}
