// Package hostport decides whether a port that the cluster publishes on a node conflicts with another user of that
// port. Agents and plans share these rules. It never inspects a host. Start at Users.
package hostport

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// InUse is the waiting reason of a Pod whose host port has another user.
const InUse = "HostPortInUse"

// GracePeriod is how long a port that somebody else has used must stay free before a Pod or the HTTP router takes it.
// Its user may just be restarting or upgrading.
const GracePeriod = time.Minute

// Names of users with a special meaning. Servers of all versions know them; see traffic.IsPortConflict.
const (
	Kernel  = "the kernel"
	Unknown = "a program"
	router  = "mainstay router"
)

// User is a program that listens on a port of a node, or a foreign container that publishes one.
type User struct {
	Address netip.Addr // 0.0.0.0: all addresses
	Port    string     // such as 22/TCP
	Name    string
}

// Users are the users of one node's ports. If several match, the first one is named.
type Users []User

// At returns the name of the user that gets the connections to an address and port, or "" if there is none.
func (users Users) At(address netip.Addr, port string) string {
	for _, u := range users {
		if u.Port == port && (u.Address == address || u.Address.IsUnspecified()) {
			return u.Name
		}
	}
	return ""
}

// Blocking returns one user for each host port that a Pod would take from somebody else.
func (users Users) Blocking(pod *corev1.Pod) (blocking Users) {
	if pod.Spec.HostNetwork {
		return nil // it binds its ports like any other program
	}
	for c := range podspec.Containers(&pod.Spec) {
		for _, p := range c.Ports {
			if p.HostPort == 0 {
				continue
			}
			port := format(p.HostPort, p.Protocol)
			i := slices.IndexFunc(users, func(u User) bool {
				return u.Port == port && u.overlaps(p.HostIP) && !u.sharesWithPods()
			})
			if i >= 0 {
				blocking = append(blocking, users[i])
			}
		}
	}
	return blocking
}

// overlaps reports whether a host port at hostIP covers the user's address. Local stub resolvers, as at 127.0.0.53, do
// not count: most hosts have one, and could then run no DNS server.
func (u User) overlaps(hostIP string) bool {
	address, err := netip.ParseAddr(hostIP)
	if err == nil && !address.IsUnspecified() {
		return u.Address == address || u.Address.IsUnspecified()
	}
	return !u.Address.IsLoopback() || u.Address == netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// sharesWithPods reports whether the user is the HTTP router, which yields to Pods, or the cluster's DNS server, which
// keeps its queries.
func (u User) sharesWithPods() bool {
	mayBeRouter := u.Name == Unknown && (u.Port == "80/TCP" || u.Port == "443/TCP")
	isClusterDNS := strings.HasPrefix(u.Name, "mainstay ") && (u.Port == "53/TCP" || u.Port == "53/UDP")
	return u.Name == router || mayBeRouter || isClusterDNS
}

// Frontend is a port at which clients outside the cluster reach a Service.
type Frontend struct {
	Address netip.Addr // an external IP, which may be a node's own; zero for a port on every node
	Port    string
}

// OfService returns the ports of a Service's LoadBalancer on the nodes, its node ports, and those of its external IPs.
func OfService(svc *corev1.Service) (frontends []Frontend) {
	for _, port := range traffic.BalancerOf(svc).Ports {
		frontends = append(frontends, Frontend{Port: port})
	}
	for _, p := range svc.Spec.Ports {
		if p.NodePort != 0 && svc.Spec.Type != corev1.ServiceTypeClusterIP {
			frontends = append(frontends, Frontend{Port: format(p.NodePort, p.Protocol)})
		}
		for _, text := range svc.Spec.ExternalIPs {
			if address, err := netip.ParseAddr(text); err == nil {
				frontends = append(frontends, Frontend{Address: address, Port: format(p.Port, p.Protocol)})
			}
		}
	}
	return frontends
}

// TCP returns the name of a TCP port, such as 80/TCP.
func TCP(port int32) string { return format(port, corev1.ProtocolTCP) }

func format(port int32, protocol corev1.Protocol) string {
	return traffic.FormatPort(&corev1.ServicePort{Port: port, Protocol: protocol})
}
