// Package announce announces each LoadBalancer address from one node by ARP, like MetalLB's layer 2 mode, and fails
// over to another node when the announcing node dies. It routes nothing: every node forwards these addresses to
// endpoints, whichever node announces them. DESIGN.md explains how two nodes avoid announcing the same address. Start
// at claimsOf, which chooses the node, then read chooseAction.
package announce

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// resyncPeriod is how often a node renews its addresses and checks whether another host replies to ARP for them
	// too.
	resyncPeriod = 5 * time.Second
	// handoverInterval replaces resyncPeriod while an address is handed over.
	handoverInterval = 500 * time.Millisecond
	// arpTimeout is the timeout for ARP replies. On a local network, they take a millisecond.
	arpTimeout = 100 * time.Millisecond
	// gratuitousARPPeriod is how long a node repeats gratuitous ARP after taking over an address. Packets may be lost,
	// and neighbours ignore an announcement within a second of the previous one.
	gratuitousARPPeriod = 4 * time.Second
	// takeoverGrace is how long the new owner of an address refuses to yield to the previous one.
	takeoverGrace = time.Minute
	// addressLifetime is how long the kernel keeps an address that the agent no longer renews. Servers mark a node
	// unreachable after 20 s, and then another node takes the address over.
	addressLifetime = 30 * time.Second
	// conflictReportDelay is how long an unknown host may use an address before the conflict is reported. A node of the
	// cluster may briefly be mistaken for an unknown host.
	conflictReportDelay = 10 * time.Second
)

// Config configures an Announcer.
type Config struct {
	Cluster string // the cluster's id, which determines the device's name
	Node    string // this node's name
	Log     *slog.Logger
}

// Announcer announces addresses on the local networks of this node. Apply and Run may be called at the same time.
type Announcer struct {
	config Config
	device string
	wake   wakeup.Signal // the claims have changed

	mu          sync.Mutex
	claims      map[netip.Addr]claim // guarded by mu
	peers       map[netip.Addr]bool  // addresses of the cluster's nodes; guarded by mu
	lastContact time.Time            // when a server last responded; guarded by mu
	problem     string               // guarded by mu

	// The remaining fields are used only by Run.
	lastResync time.Time                // when the addresses were last checked and renewed
	acquiredAt map[netip.Addr]time.Time // when each address was taken over; lost when the agent restarts
	conflicts  map[netip.Addr]conflict
}

// conflict is another host that replies to ARP for an address.
type conflict struct {
	responder
	since time.Time
}

// New returns an Announcer that does nothing until Run.
func New(config Config) *Announcer {
	return &Announcer{
		config:     config,
		device:     deviceName(config.Cluster),
		wake:       wakeup.New(),
		acquiredAt: map[netip.Addr]time.Time{},
		conflicts:  map[netip.Addr]conflict{},
	}
}

// Apply records a change of the network; see routing.Subscriber. It returns the problems that Run last found.
func (a *Announcer) Apply(_ context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lastContact = n.LastContact
	if a.affectsClaims(n, changed) {
		claims := claimsOf(n, a.config.Node)
		if !maps.Equal(claims, a.claims) {
			a.wake.Send()
		}
		a.claims = claims
		a.peers = map[netip.Addr]bool{}
		for _, peer := range n.Peers {
			if address, err := netip.ParseAddr(peer.Address); err == nil {
				a.peers[address] = true
			}
		}
	}
	if a.problem != "" {
		return fmt.Errorf("announce LoadBalancer addresses: %s", a.problem)
	}
	return nil
}

// affectsClaims reports whether a change may affect which node announces an address. The caller holds mu.
func (a *Announcer) affectsClaims(n *nodeproto.Network, changed nodeproto.NetworkChange) bool {
	if a.claims == nil || changed.Full || changed.Peers || changed.Unreachable {
		return true
	}
	for _, claim := range a.claims {
		if slices.Contains(changed.Services, claim.service) { // the Service may have lost its address
			return true
		}
	}
	for _, name := range changed.Services {
		if svc := n.Services[name]; svc == nil || traffic.BalancerOf(svc).Address != "" {
			return true
		}
	}
	return false
}

// Run announces addresses until ctx is done. The addresses stay on the device for a while afterwards, so that a
// restarted agent finds them.
func (a *Announcer) Run(ctx context.Context) error {
	next := time.NewTimer(resyncPeriod)
	defer next.Stop()
	for a.wake.WaitOr(ctx, next.C) {
		next.Reset(a.sync(time.Now()))
	}
	return nil
}

// sync reconciles all addresses once, and returns the delay until the next sync.
func (a *Announcer) sync(now time.Time) time.Duration {
	a.mu.Lock()
	known := a.claims != nil
	claims := maps.Clone(a.claims)
	peers := a.peers
	lastContact := a.lastContact
	a.mu.Unlock()
	if !known {
		return resyncPeriod // the network is not known yet; keep the addresses from before the restart
	}
	delay, err := a.syncAddresses(now, claims, peers, lastContact)
	problems := a.conflictMessages(now, claims)
	if err != nil {
		problems = append(problems, err.Error())
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.problem = strings.Join(problems, "; ")
	return delay
}

// syncAddresses acquires, releases and renews addresses.
func (a *Announcer) syncAddresses(
	now time.Time, claims map[netip.Addr]claim, peers map[netip.Addr]bool, lastContact time.Time,
) (delay time.Duration, err error) {
	host, err := readHostState(a.device)
	if err != nil {
		return resyncPeriod, err
	}
	if len(claims)+len(host.held) == 0 {
		return resyncPeriod, host.removeDevice()
	}
	host.networks, err = listLocalNetworks()
	if err != nil {
		return resyncPeriod, err
	}
	resyncDue := now.Sub(a.lastResync) >= resyncPeriod
	if resyncDue {
		a.lastResync = now
	}
	replies, err := host.probe(addressesToProbe(claims, host.held, resyncDue), peers)
	if err != nil {
		return resyncPeriod, err
	}
	a.recordConflicts(replies, now)
	for address := range host.held {
		if _, wanted := claims[address]; !wanted {
			claims[address] = claim{} // its Service is gone
		}
	}
	delay = resyncPeriod
	for _, address := range slices.SortedFunc(maps.Keys(claims), netip.Addr.Compare) {
		c := claims[address]
		other, inUse := a.conflicts[address]
		act := chooseAction(addressState{
			role:             c.role,
			held:             host.held[address],
			recentlyAcquired: now.Sub(a.acquiredAt[address]) < takeoverGrace,
			inUseElsewhere:   inUse,
			foreignHost:      inUse && !other.isNode,
			confirmed:        inUse && lastContact.After(other.since),
		})
		if err := a.applyAction(act, host, address, c, now, resyncDue); err != nil {
			return handoverInterval, err
		}
		stillAnnouncing := host.held[address] && now.Sub(a.acquiredAt[address]) < gratuitousARPPeriod
		if inHandover := host.held[address] == (c.role < roleBackup); inHandover || stillAnnouncing {
			delay = handoverInterval
		}
	}
	return delay, nil
}

// recordConflicts records which other hosts currently reply to ARP, and since when.
func (a *Announcer) recordConflicts(replies map[netip.Addr]responder, now time.Time) {
	for address, responder := range replies {
		before, known := a.conflicts[address]
		if !known {
			before.since = now
		}
		a.conflicts[address] = conflict{responder, before.since}
	}
	maps.DeleteFunc(a.conflicts, func(address netip.Addr, _ conflict) bool {
		_, inUse := replies[address]
		return !inUse
	})
}

// addressesToProbe returns the addresses that this node may acquire, and the addresses that it holds in place of
// another node. If resyncDue is true, it also returns all other addresses that the node holds.
func addressesToProbe(claims map[netip.Addr]claim, held map[netip.Addr]bool, resyncDue bool) (list []netip.Addr) {
	for address, c := range claims {
		if held[address] && (resyncDue || c.role < roleBackup) || !held[address] && c.role >= roleBackup {
			list = append(list, address)
		}
	}
	return list
}

// applyAction performs an action. resyncDue means that address lifetimes must be renewed.
func (a *Announcer) applyAction(
	act action, host *hostState, address netip.Addr, c claim, now time.Time, resyncDue bool,
) error {
	held := host.held[address]
	if act == actionRelease {
		a.config.Log.Info("stopped announcing LoadBalancer address", "address", address)
		delete(a.acquiredAt, address)
		return host.removeAddress(address)
	}
	if act == actionAcquire {
		a.config.Log.Info("announcing LoadBalancer address", "address", address, "service", c.service)
		a.acquiredAt[address] = now
	}
	if act == actionAcquire || held && resyncDue {
		lifetime := addressLifetime
		if c.onlyCandidate {
			lifetime = 0 // no other node could take over, so keep the address even while the agent is down
		}
		if err := host.addAddress(address, lifetime); err != nil {
			return err
		}
	}
	if act == actionNone && !(held && now.Sub(a.acquiredAt[address]) < gratuitousARPPeriod) {
		return nil
	}
	return host.sendGratuitousARP(address)
}

// conflictMessages returns a message for each address that a host outside the cluster uses.
func (a *Announcer) conflictMessages(now time.Time, claims map[netip.Addr]claim) (problems []string) {
	for _, address := range slices.SortedFunc(maps.Keys(a.conflicts), netip.Addr.Compare) {
		if responder := a.conflicts[address]; !responder.isNode && now.Sub(responder.since) >= conflictReportDelay {
			const text = "address conflict: a host with MAC address %s uses %s, the address of Service %s"
			problems = append(problems, fmt.Sprintf(text, responder.mac, address, claims[address].service))
		}
	}
	return problems
}
