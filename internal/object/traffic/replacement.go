package traffic

import (
	"encoding/json"
	"iter"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// ReplacementAnnotation holds a Replacement as JSON. All slices of a Service have the same one.
const ReplacementAnnotation = "mainstay.dev/replacement"

// The limits of a replacement, for the requests that routers hold and the connections that nodes hold.
const (
	// MaxReplacement is how long a successor may take to listen once its predecessor is gone. After that, the Service
	// counts as down.
	MaxReplacement = 2 * time.Minute
	// MaxStop is how long a stopping Pod gets no new clients. It is longer than Docker's default grace period. A
	// program that still accepts connections by then is not about to close its port.
	MaxStop = 15 * time.Second
)

// Replacement is the time from the planned stop of a Service's last Pod until another one accepts connections. Nodes
// make new connections wait meanwhile. The zero value is no replacement.
type Replacement struct {
	Ports []AwaitedPort `json:"ports"`
	// Addresses are those of the Pods that have stopped, the latest one last. Only Compose services have them.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// IsSuspended means that the old Pod gets connections again; see MaxStop.
	IsSuspended bool `json:"suspended,omitempty"`

	// Only servers read the times, so the clocks of nodes do not matter.
	Began time.Time `json:"began"`
	Until time.Time `json:"until,omitzero"` // zero until the old Pod is gone
}

// AwaitedPort is a TCP port that no successor serves yet.
type AwaitedPort struct {
	Number int32  `json:"number"`         // of the Service, or of the node. Of the Pod for a Compose service.
	Target int32  `json:"target"`         // of the old Pod
	Node   string `json:"node,omitempty"` // set for a host port
	HostIP string `json:"hostIP,omitempty"`
}

// ReplacementIn returns the Replacement of a Service with these slices.
func ReplacementIn(slices iter.Seq[*discoveryv1.EndpointSlice]) Replacement {
	for s := range slices {
		var r Replacement
		text := s.Annotations[ReplacementAnnotation]
		if text != "" && json.Unmarshal([]byte(text), &r) == nil {
			return r
		}
	}
	return Replacement{}
}

// IsUnderWay reports whether a port is awaited.
func (r Replacement) IsUnderWay() bool { return len(r.Ports) > 0 }

// HeldPorts returns the ports at which new connections wait.
func (r Replacement) HeldPorts() []AwaitedPort {
	if r.IsSuspended {
		return nil
	}
	return r.Ports
}

// String returns the value of ReplacementAnnotation, or "" if there is no replacement.
func (r Replacement) String() string {
	if !r.IsUnderWay() {
		return ""
	}
	text, _ := json.Marshal(r) // every field can be encoded
	return string(text)
}

// HasClusterIP reports whether a Service has an address of its own.
func HasClusterIP(svc *corev1.Service) bool {
	return svc.Spec.ClusterIP != corev1.ClusterIPNone && svc.Spec.Type != corev1.ServiceTypeExternalName
}
