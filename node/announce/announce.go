// Package announce makes one node answer ARP for each LoadBalancer address on the local network, and fails over to
// another node when that one dies. It routes nothing: every node forwards these addresses to endpoints, whichever node
// answers for them. DESIGN.md explains how two nodes avoid answering at once. Start at claimsOf, which chooses the
// node, then read decide.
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

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// watchEvery is how often a node renews its addresses and checks whether another machine answers for them too.
	watchEvery = 5 * time.Second
	// retryEvery replaces watchEvery while an address changes hands.
	retryEvery = 500 * time.Millisecond
	// answerWithin is the timeout for ARP replies. On a local network, they take a millisecond.
	answerWithin = 100 * time.Millisecond
	// repeatFor is how long a node repeats its announcement after taking over an address. Packets may be lost, and
	// neighbours ignore an announcement within a second of the previous one.
	repeatFor = 4 * time.Second
	// youngFor is how long the new owner of an address refuses to yield to the previous one.
	youngFor = time.Minute
	// lease is how long the kernel answers for an address without its agent. Servers call a node silent after 20 s, and
	// then another one takes the address over.
	lease = 30 * time.Second
	// strangeFor is how long an unknown machine may answer for an address before that is reported. A node of the
	// cluster may be unknown for a moment.
	strangeFor = 10 * time.Second
)

// Config configures an Announcer.
type Config struct {
	Cluster string // the cluster's id, which determines the device's name
	Node    string // this node's name
	Log     *slog.Logger
}

// Announcer answers for addresses on the local networks of this node. Apply and Run may be called at the same time.
type Announcer struct {
	config Config
	device string
	wake   chan struct{} // capacity 1: the claims have changed

	mu      sync.Mutex
	claims  map[netip.Addr]claim // guarded by mu
	peers   map[netip.Addr]bool  // addresses of the cluster's nodes; guarded by mu
	heard   time.Time            // when a server last answered; guarded by mu
	problem string               // guarded by mu

	// The rest belongs to Run.
	watched time.Time                // when the addresses were last checked and renewed
	taken   map[netip.Addr]time.Time // when this agent took over each address; none if an earlier agent did
	rivals  map[netip.Addr]rival
}

// rival is another machine that answers for an address.
type rival struct {
	neighbour
	since time.Time
}

// New returns an Announcer that does nothing until Run.
func New(config Config) *Announcer {
	return &Announcer{
		config: config,
		device: deviceOf(config.Cluster),
		wake:   make(chan struct{}, 1),
		taken:  map[netip.Addr]time.Time{},
		rivals: map[netip.Addr]rival{},
	}
}

// Apply records a change of the network; see routing.Router. It returns the problems that Run last found.
func (a *Announcer) Apply(_ context.Context, n *link.Network, changed link.NetworkChange) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.heard = n.Heard
	if a.concerned(n, changed) {
		claims := claimsOf(n, a.config.Node)
		if !maps.Equal(claims, a.claims) {
			select {
			case a.wake <- struct{}{}:
			default:
			}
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
		return fmt.Errorf("answer for addresses of LoadBalancers: %s", a.problem)
	}
	return nil
}

// concerned reports whether a change may affect who answers. The caller holds mu.
func (a *Announcer) concerned(n *link.Network, changed link.NetworkChange) bool {
	if a.claims == nil || changed.Whole || changed.Peers || changed.Lost {
		return true
	}
	for _, claim := range a.claims {
		if slices.Contains(changed.Services, claim.service) { // it may have lost its address
			return true
		}
	}
	for _, name := range changed.Services {
		if svc := n.Services[name]; svc == nil || object.BalancerOf(svc).Address != "" {
			return true
		}
	}
	return false
}

// Run answers for addresses until ctx ends. The addresses stay on the device for a while afterwards, so that a
// restarted agent finds them.
func (a *Announcer) Run(ctx context.Context) error {
	next := time.NewTimer(watchEvery)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.wake:
		case <-next.C:
		}
		next.Reset(a.step(time.Now()))
	}
}

// step reconciles all addresses once, and returns the delay until the next step.
func (a *Announcer) step(now time.Time) time.Duration {
	a.mu.Lock()
	known := a.claims != nil
	claims := maps.Clone(a.claims)
	peers := a.peers
	heard := a.heard
	a.mu.Unlock()
	if !known {
		return watchEvery // nothing is known yet; an earlier agent's addresses stay
	}
	again, err := a.tend(now, claims, peers, heard)
	problems := a.strangers(now, claims)
	if err != nil {
		problems = append(problems, err.Error())
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.problem = strings.Join(problems, "; ")
	return again
}

// tend takes, releases and renews addresses.
func (a *Announcer) tend(
	now time.Time, claims map[netip.Addr]claim, peers map[netip.Addr]bool, heard time.Time,
) (again time.Duration, err error) {
	host, err := look(a.device)
	if err != nil {
		return watchEvery, err
	}
	if len(claims)+len(host.held) == 0 {
		return watchEvery, host.removeDevice()
	}
	due := now.Sub(a.watched) >= watchEvery
	if due {
		a.watched = now
	}
	answers, err := host.ask(addressesToProbe(claims, host.held, due), peers)
	if err != nil {
		return watchEvery, err
	}
	a.compare(answers, now)
	for address := range host.held {
		if _, wanted := claims[address]; !wanted {
			claims[address] = claim{} // its Service is gone
		}
	}
	again = watchEvery
	for _, address := range slices.SortedFunc(maps.Keys(claims), netip.Addr.Compare) {
		c := claims[address]
		other, answered := a.rivals[address]
		m := decide(situation{
			role:      c.role,
			held:      host.held[address],
			young:     now.Sub(a.taken[address]) < youngFor,
			answered:  answered,
			stranger:  answered && !other.known,
			confirmed: answered && heard.After(other.since),
		})
		if err := a.carryOut(m, host, address, c, now, due); err != nil {
			return retryEvery, err
		}
		repeats := host.held[address] && now.Sub(a.taken[address]) < repeatFor
		if changesHands := host.held[address] == (c.role < standIn); changesHands || repeats {
			again = retryEvery
		}
	}
	return again, nil
}

// compare records which other machines answer now, and since when.
func (a *Announcer) compare(answers map[netip.Addr]neighbour, now time.Time) {
	for address, by := range answers {
		before, known := a.rivals[address]
		if !known {
			before.since = now
		}
		a.rivals[address] = rival{by, before.since}
	}
	maps.DeleteFunc(a.rivals, func(address netip.Addr, _ rival) bool {
		_, answered := answers[address]
		return !answered
	})
}

// addressesToProbe returns the addresses that this node may take, and the ones that it holds for another node. If due
// is true, it also returns all other addresses that the node holds.
func addressesToProbe(claims map[netip.Addr]claim, held map[netip.Addr]bool, due bool) (list []netip.Addr) {
	for address, c := range claims {
		if held[address] && (due || c.role < standIn) || !held[address] && c.role >= standIn {
			list = append(list, address)
		}
	}
	return list
}

// carryOut makes a move. due means that the kernel's leases must be renewed.
func (a *Announcer) carryOut(m move, host *host, address netip.Addr, c claim, now time.Time, due bool) error {
	held := host.held[address]
	if m == release {
		a.config.Log.Info("no longer answering for the address of a LoadBalancer", "address", address)
		delete(a.taken, address)
		return host.drop(address)
	}
	if m == take {
		a.config.Log.Info("answering for the address of a LoadBalancer", "address", address, "service", c.service)
		a.taken[address] = now
	}
	if m == take || held && due {
		term := lease
		if c.alone {
			term = 0 // no other node could take over, so the kernel answers without an agent, too
		}
		if err := host.hold(address, term); err != nil {
			return err
		}
	}
	if m == stay && !(held && now.Sub(a.taken[address]) < repeatFor) {
		return nil
	}
	return host.announce(address)
}

// strangers returns a message for each address that a machine outside the cluster uses.
func (a *Announcer) strangers(now time.Time, claims map[netip.Addr]claim) (problems []string) {
	for _, address := range slices.SortedFunc(maps.Keys(a.rivals), netip.Addr.Compare) {
		if by := a.rivals[address]; !by.known && now.Sub(by.since) >= strangeFor {
			const text = "another machine, with the hardware address %s, uses %s, which Service %s has"
			problems = append(problems, fmt.Sprintf(text, by.hardware, address, claims[address].service))
		}
	}
	return problems
}
