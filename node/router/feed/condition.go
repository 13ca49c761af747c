package feed

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// Condition lists the ports that the newest router has not opened, or all if none responds; see routing.Subscriber.
func (f *Feed) Condition() corev1.NodeCondition {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := corev1.NodeCondition{Type: hostport.RouterUnavailable, Reason: "PortsNotServed"}
	if !f.needsRouter || f.desired.Settings.RelayOnly {
		return c
	}
	unserved := traffic.PortList{}
	if len(f.statuses) > 0 {
		for port, why := range f.statuses[len(f.statuses)-1].ClosedPorts {
			unserved[hostport.TCP(port)] = why
		}
	} else if f.isOverdue || f.isStarting {
		why := "the router is starting"
		if f.isOverdue {
			why = "the router is not responding"
		} else {
			c.Reason = hostport.ReasonRouterStarting
		}
		for _, host := range f.desired.Hosts {
			unserved[hostport.TCP(host.Port)] = why
		}
	}
	c.Message = unserved.Encode()
	return c
}

// Started is signalled when a router responds after there was none, which changes the Condition.
func (f *Feed) Started() <-chan struct{} { return f.started }
