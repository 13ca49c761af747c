package docker

import (
	"context"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// PortUsers returns who uses the ports of this host, apart from the host ports of Pods. Containers come first: their
// sockets belong to the engine, and without its userland proxy there may be none. Those who block a host port of
// the Pods are recorded as its holders.
func (sm *sandboxManager) PortUsers(ctx context.Context, pods ...*corev1.Pod) (hostport.Users, error) {
	published, err := sm.engine.ListForeignPorts(ctx)
	if err != nil {
		return nil, err
	}
	programs, err := sm.listPrograms()
	if err != nil {
		return nil, err
	}
	users := append(published, sm.network.nameClusterDNS(programs)...)
	var blocking hostport.Users
	for _, p := range pods {
		blocking = append(blocking, users.Blocking(p)...)
	}
	if err := sm.holders.record(blocking, time.Now()); err != nil {
		sm.engine.Log.Warn("cannot save the ports that Pods must leave to others after a reboot", "err", err)
	}
	return users, nil
}

// portFilter calls list, and returns some of its users.
type portFilter = func(list func() (hostport.Users, error)) (hostport.Users, error)

// FilterPortUsers sets which of the host's listening programs count as users. It must be called before PortUsers, and
// before a sandbox starts.
func (sm *sandboxManager) FilterPortUsers(filter portFilter) { sm.filterPorts = filter }

func (sm *sandboxManager) listPrograms() (hostport.Users, error) {
	if sm.filterPorts == nil {
		return sm.owners.List()
	}
	return sm.filterPorts(sm.owners.List)
}

// nameClusterDNS names the sockets of the cluster's DNS server by their address. Their process does not tell, because
// the fallback server and its shell hold them too.
func (pn *podNetwork) nameClusterDNS(users hostport.Users) hostport.Users {
	pn.mu.Lock()
	defer pn.mu.Unlock()
	for i, u := range users {
		if strings.HasPrefix(u.Port, "53/") && pn.settings.PodCIDR.Contains(u.Address) {
			users[i].Name = "mainstay DNS"
		}
	}
	return users
}

// checkHostPortsFree returns a *runtime.WaitError if forwarding a Pod's host ports would take one from another user.
func (sm *sandboxManager) checkHostPortsFree(ctx context.Context, p *corev1.Pod) error {
	if !hostport.IsUsedBy(p) {
		return nil
	}
	sm.engine.Foreign.Invalidate(time.Now()) // the event of a new container may still be on its way
	users, err := sm.PortUsers(ctx, p)
	if err != nil {
		return err
	}
	blocking := users.Blocking(p)
	text := "host port %s is already in use by %s: use another port, or free this one"
	if len(blocking) == 0 {
		blocking = sm.holders.list().Blocking(p)
		text = "host port %s was in use by %s, which may be restarting: waiting until it has been free for a minute"
	}
	if len(blocking) == 0 {
		return nil
	}
	message := fmt.Sprintf(text, blocking[0].Port, display.Printable(blocking[0].Name))
	return &runtime.WaitError{Reason: hostport.InUse, Message: message}
}
