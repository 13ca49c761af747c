// Package listening encodes and decodes the condition in which an agent reports a Pod's listening TCP sockets. Start
// at Of.
package listening

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// Type is the condition's type.
const Type corev1.PodConditionType = "mainstay.dev/Listening"

// Record is the condition's message, such as "0.0.0.0:80 [::1]:9000".
var Record = &record.Condition[[]netip.AddrPort]{Type: string(Type), Format: record.Format[[]netip.AddrPort]{
	Syntax: "ADDRESS:PORT ...",
	Print:  format,
	Parse:  parse,
}}

// ReasonConnected means that a Pod has been seen with an outgoing connection, and is not ready or listens on nothing.
const ReasonConnected = "Connected"

// HasConnected reports whether a Pod that does not serve yet has connected to something.
func HasConnected(pod *corev1.Pod) bool {
	return podstatus.PodCondition(pod, Type).Reason == ReasonConnected
}

// Trial is how long a Compose service without a healthcheck must stay up after it has opened a port. A server such as
// gunicorn listens before it loads the application, and exits if that fails.
const Trial = 5 * time.Second

// The reasons for such a service, if it listens. Older agents report neither.
const (
	ReasonJustOpened    = "JustOpened" // during the Trial, by the node's clock
	ReasonNoHealthcheck = "NoHealthcheck"
)

// JustOpened reports whether a Pod is within its Trial.
func JustOpened(pod *corev1.Pod) bool {
	return podstatus.PodCondition(pod, Type).Reason == ReasonJustOpened
}

// LacksHealthcheck reports whether a Compose service listens, and neither it nor its image has a healthcheck.
func LacksHealthcheck(pod *corev1.Pod) bool {
	return JustOpened(pod) || podstatus.PodCondition(pod, Type).Reason == ReasonNoHealthcheck
}

// maxSockets keeps the message at about a kilobyte.
const maxSockets = 64

// Condition returns the condition for a Pod's sockets, which may be in any order. It is False if there are none, and
// Unknown if there are too many.
func Condition(sockets []netip.AddrPort, since time.Time) corev1.PodCondition {
	sockets = slices.Compact(slices.SortedFunc(slices.Values(sockets), netip.AddrPort.Compare))
	c := corev1.PodCondition{Type: Type, LastTransitionTime: metav1.NewTime(since.Truncate(time.Second))}
	switch {
	case len(sockets) == 0:
		c.Status = corev1.ConditionFalse
	case len(sockets) > maxSockets:
		c.Status, c.Reason = corev1.ConditionUnknown, "TooManySockets"
	default:
		c.Status, c.Message = corev1.ConditionTrue, Record.Encode(sockets)
	}
	return c
}

// Of returns the sorted TCP sockets on which a Pod listens, including those on loopback. A wildcard is 0.0.0.0, unless
// it refuses IPv4: then it is [::]. since is when the list last changed, in whole seconds by the node's clock. If known
// is false, the Pod may accept connections on any port.
func Of(pod *corev1.Pod) (sockets []netip.AddrPort, since time.Time, known bool) {
	c := podstatus.PodCondition(pod, Type)
	sockets, err := Record.Decode(c.Message)
	if err != nil || c.Status == corev1.ConditionUnknown {
		return nil, time.Time{}, false
	}
	return sockets, c.LastTransitionTime.Time, true
}

// ReachablePorts returns the ports at which other Pods can connect to a Pod. See Of for known.
func ReachablePorts(pod *corev1.Pod) (ports []int32, known bool) {
	sockets, _, known := Of(pod)
	for _, socket := range sockets {
		if port := int32(socket.Port()); IsReachable(socket) && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return ports, known
}

// IsReachable reports whether other Pods can connect to a socket.
func IsReachable(socket netip.AddrPort) bool {
	return socket.Addr().Is4() && !socket.Addr().IsLoopback()
}

func format(sockets []netip.AddrPort) string {
	var words []string
	for _, socket := range sockets {
		words = append(words, socket.String())
	}
	return strings.Join(words, " ")
}

func parse(text string) (sockets []netip.AddrPort, err error) {
	for word := range strings.FieldsSeq(text) {
		socket, err := netip.ParseAddrPort(word)
		if err != nil || len(sockets) == maxSockets {
			return nil, cmp.Or(err, errors.New("too many sockets"))
		}
		sockets = append(sockets, socket)
	}
	return sockets, nil
}
