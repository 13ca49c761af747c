// Package listening encodes and decodes the condition in which an agent reports a Pod's listening TCP sockets. Start
// at Of.
package listening

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// Type is the condition's type. Its message is a protocol between agents and servers: "0.0.0.0:80 [::1]:9000".
const Type corev1.PodConditionType = "mainstay.dev/Listening"

// maxSockets keeps the message at about a kilobyte.
const maxSockets = 64

// Condition returns the condition for a Pod's sockets, which may be in any order. It is False if there are none, and
// Unknown if there are too many.
func Condition(sockets []netip.AddrPort, since time.Time) corev1.PodCondition {
	var words []string
	for _, socket := range slices.Compact(slices.SortedFunc(slices.Values(sockets), netip.AddrPort.Compare)) {
		words = append(words, socket.String())
	}
	c := corev1.PodCondition{Type: Type, LastTransitionTime: metav1.NewTime(since.Truncate(time.Second))}
	switch {
	case len(words) == 0:
		c.Status = corev1.ConditionFalse
	case len(words) > maxSockets:
		c.Status, c.Reason = corev1.ConditionUnknown, "TooManySockets"
	default:
		c.Status, c.Message = corev1.ConditionTrue, strings.Join(words, " ")
	}
	return c
}

// Of returns the sorted TCP sockets on which a Pod listens, including those on loopback. A wildcard is 0.0.0.0, unless
// it refuses IPv4: then it is [::]. since is when the list last changed, in whole seconds by the node's clock. If known
// is false, the Pod may accept connections on any port.
func Of(pod *corev1.Pod) (sockets []netip.AddrPort, since time.Time, known bool) {
	c := podstatus.PodCondition(pod, Type)
	if c.Status == corev1.ConditionUnknown {
		return nil, time.Time{}, false
	}
	for word := range strings.FieldsSeq(c.Message) {
		socket, err := netip.ParseAddrPort(word)
		if err != nil || len(sockets) == maxSockets {
			return nil, time.Time{}, false
		}
		sockets = append(sockets, socket)
	}
	return sockets, c.LastTransitionTime.Time, true
}
