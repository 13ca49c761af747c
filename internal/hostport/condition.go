package hostport

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// These conditions of a Node are either True or absent.
const (
	// RouterUnavailable has a traffic.PortList as its message: why the HTTP router does not serve each port.
	RouterUnavailable = "RouterUnavailable"
	// FirewallBlocks says which of the cluster's traffic the host's firewall drops, and how to allow it.
	FirewallBlocks = "FirewallBlocksTraffic"
)

// ReasonRouterStarting is the reason of RouterUnavailable while a node starts its first router.
const ReasonRouterStarting = "RouterStarting"

const (
	// conditionListening carries a node's Users to the servers. Its message is a traffic.PortList, such as
	// "0.0.0.0:22/TCP (sshd), 127.0.0.1:25/TCP (exim4)".
	conditionListening = "PortsListening"
	// maxReported keeps a Node small on a host that listens on a whole range of ports.
	maxReported = 100
)

// The records in these conditions.
var (
	UnservedRecord  = &record.Condition[traffic.PortList]{Type: RouterUnavailable, Format: traffic.PortListFormat}
	ListeningRecord = &record.Condition[traffic.PortList]{Type: conditionListening, Format: traffic.PortListFormat}
)

// Condition returns the Node condition that Reported reads. If there are many users, it prefers the lowest ports.
func (users Users) Condition() corev1.NodeCondition {
	names := traffic.PortList{}
	for _, u := range slices.SortedStableFunc(slices.Values(users), comparePorts) {
		key := u.Address.String() + ":" + u.Port
		if names[key] == "" && len(names) < maxReported {
			names[key] = u.Name
		}
	}
	return corev1.NodeCondition{
		Type:    conditionListening,
		Status:  corev1.ConditionTrue,
		Reason:  "PortsListed",
		Message: names.Encode(),
	}
}

func comparePorts(a, b User) int {
	if len(a.Port) != len(b.Port) {
		return len(a.Port) - len(b.Port)
	}
	return strings.Compare(a.Port, b.Port)
}

// Reported returns the users that a node's agent has reported. Older agents report none.
func Reported(node *corev1.Node) (users Users) {
	names := ListeningRecord.OrZero(object.NodeCondition(node, conditionListening).Message)
	for _, key := range slices.Sorted(maps.Keys(names)) {
		host, port, _ := strings.Cut(key, ":")
		address, err := netip.ParseAddr(host)
		if err == nil {
			users = append(users, User{Address: address, Port: port, Name: names[key]})
		}
	}
	return users
}

// NodeIP returns a node's address, or zero if it has none.
func NodeIP(node *corev1.Node) netip.Addr {
	for _, a := range node.Status.Addresses {
		address, err := netip.ParseAddr(a.Address)
		if a.Type == corev1.NodeInternalIP && err == nil {
			return address
		}
	}
	return netip.Addr{}
}
