// Package encryption describes the WireGuard tunnels between nodes: what a node reports about its end, and which path
// follows from that for each pair of nodes. Servers and nodes use the same rules. Start at Status.
package encryption

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

const (
	// Feature is in the status.declaredFeatures of a node that can run WireGuard.
	Feature = "WireGuard"
	// Remedy says what to do about a node that lacks Feature.
	Remedy = "upgrade its agent, or run `modprobe wireguard`"
	// Condition is the Node condition whose message is a Status, as JSON. A node has it only while the cluster's
	// settings ask for encryption.
	Condition corev1.NodeConditionType = "WireGuard"
	// DefaultPort is the UDP port of the tunnels, unless it is taken. WireGuard's usual port often is.
	DefaultPort = 7445
)

// Phase says how far a node is with switching to encryption.
type Phase string

// The phases, in order.
const (
	Starting Phase = "Starting" // it does not know yet which nodes it reaches
	Started  Phase = "Started"
	// Enforced means that the cluster no longer uses plain text. The first node that reports it switches all nodes.
	Enforced Phase = "Enforced"
)

// Status is what a node reports about its end of the tunnels. Nothing in it is secret.
type Status struct {
	Phase     Phase  `json:"phase"`
	PublicKey string `json:"publicKey,omitempty"`
	Port      uint16 `json:"port,omitempty"`
	// Addresses are those at which other nodes may reach Port, the most likely first.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	BehindNAT bool         `json:"behindNAT,omitempty"` // servers see it at an address that is not its own
	MTU       int          `json:"mtu,omitempty"`       // of the node's own link
	// NoHandshake lists the nodes to which there is no direct tunnel, sorted.
	NoHandshake []string `json:"noHandshake,omitempty"`
	Error       string   `json:"error,omitempty"` // why the device does not work
}

// Record is the message of Condition.
var Record = &record.Condition[*Status]{Type: string(Condition)}

// StatusOf returns what a node has reported, or nil. An unreadable report never turns encryption off.
func StatusOf(node *corev1.Node) *Status {
	c := object.NodeCondition(node, Condition)
	s, err := Record.Decode(c.Message)
	switch {
	case err != nil && c.Status == corev1.ConditionTrue:
		return &Status{Phase: Enforced, Error: err.Error()}
	case err != nil:
		return &Status{Phase: Starting, Error: err.Error()}
	case s != nil:
		slices.Sort(s.NoHandshake)
	}
	return s
}

// Condition returns the Node condition that holds s. It is True once plain text is no longer used.
func (s *Status) Condition() corev1.NodeCondition {
	c := corev1.NodeCondition{
		Type:    Condition,
		Status:  corev1.ConditionFalse,
		Reason:  string(s.Phase),
		Message: Record.Encode(s),
	}
	if s.IsEnforced() {
		c.Status = corev1.ConditionTrue
	}
	return c
}

// IsEnforced reports whether the node no longer uses plain text. s may be nil.
func (s *Status) IsEnforced() bool { return s != nil && s.Phase == Enforced }

// HasKey reports whether other nodes can set up a tunnel to the node. s may be nil.
func (s *Status) HasKey() bool { return s != nil && s.PublicKey != "" }

// HasStarted reports whether NoHandshake is complete. s may be nil.
func (s *Status) HasStarted() bool { return s.HasKey() && s.Phase != Starting }

// Lacks reports whether the node has no direct tunnel to another one. s may be nil.
func (s *Status) Lacks(node string) bool {
	if s == nil {
		return false
	}
	_, found := slices.BinarySearch(s.NoHandshake, node)
	return found
}
