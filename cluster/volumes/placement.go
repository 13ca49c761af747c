package volumes

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

// NodeRequest asks for the node of one or more new volumes.
type NodeRequest struct {
	Pod      *corev1.Pod // will use the volumes; nil if no Pod does
	Replaced []state.Key // the claims that get the new volumes; their present volumes do not restrict the choice
	Features []string    // the node must declare these
	Exclude  []string    // names of nodes
	Bytes    int64       // the capacity of the new volumes together
}

// NodeChoice is the response to a NodeRequest.
type NodeChoice struct {
	Node string // "" if none fits
	Why  string // why none fits
}

// FindNodesFunc returns a choice for each request. Later requests see the room that earlier ones take.
type FindNodesFunc func(r state.Reader, requests []NodeRequest) []NodeChoice
