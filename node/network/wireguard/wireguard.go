// Package wireguard keeps an encrypted tunnel from this node to every other one. It owns the device, the node's private
// key and the device's peers, and reports which tunnels work. It sets no routes: package podnet does. DESIGN.md gives
// the reasons. Start at Tunnels.Run.
package wireguard

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// Dir is the directory in the node's data directory that holds the keys.
	Dir = "wireguard"
	// statusFile holds the last report. A restarted agent registers with it, so that other nodes keep their tunnels.
	statusFile = "status.json"

	// checkInterval is how often the device is checked, plus intervalPerPeer for each peer.
	checkInterval   = time.Second
	intervalPerPeer = time.Millisecond
	// scanInterval is how often the host's own addresses are listed.
	scanInterval = 10 * time.Second
	// failureThreshold is how many attempts in a row must fail before that is reported.
	failureThreshold = 3
	// addressInterval is how often the node asks for its public address.
	addressInterval = time.Minute
	// maxContactAge is how recently a server must have responded for a rotation to begin.
	maxContactAge = time.Minute
)

// Config configures Tunnels. All fields are required.
type Config struct {
	Node   string
	NodeIP netip.Addr
	Device string // the name of the WireGuard device
	Dir    string // the absolute path of Dir
	// PublicAddresses returns the addresses by which servers see this host.
	PublicAddresses func(context.Context) ([]netip.Addr, error)
	// Route adds the routes to a device that has just come up.
	Route func(context.Context) error
	Log   *slog.Logger
}

// Tunnels are a node's tunnels to all others. Its methods are safe for concurrent use.
type Tunnels struct {
	config  Config
	wake    wakeup.Signal // view or public has changed
	lookUp  wakeup.Signal // public is needed
	changed wakeup.Signal // status has changed

	mu      sync.Mutex
	view    *view              // nil while encryption is off; guarded by mu
	public  []netip.Addr       // guarded by mu
	status  *encryption.Status // immutable; guarded by mu
	problem error              // guarded by mu

	// The remaining fields belong to runSyncLoop.
	device    device
	keys      keyStore
	sessions  sessions
	unrouted  bool // the device needs Config.Route
	failures  int  // attempts in a row
	local     localAddresses
	scannedAt time.Time // when local was read
}

// New returns Tunnels that change nothing before Run and Apply.
func New(config Config) *Tunnels {
	t := &Tunnels{
		config:   config,
		wake:     wakeup.New(),
		lookUp:   wakeup.New(),
		changed:  wakeup.New(),
		device:   device{process: Process{Device: config.Device, Dir: config.Dir}},
		keys:     keyStore{config.Dir},
		sessions: sessions{},
	}
	var saved encryption.Status
	if atomicfile.ReadJSON(filepath.Join(config.Dir, statusFile), &saved) == nil {
		t.status = &saved
	}
	return t
}

// Status returns what the node should report, or nil while encryption is off.
func (t *Tunnels) Status() *encryption.Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.status
}

// Changed returns a channel that is signalled when the result of Status has changed.
func (t *Tunnels) Changed() <-chan struct{} { return t.changed }

// Apply takes note of the network; see routing.Subscriber. It does not block. It returns an error if traffic must be
// encrypted, and this node has no tunnel at all.
func (t *Tunnels) Apply(_ context.Context, n *nodeproto.Network, changed nodeproto.NetworkChange) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var next view
	switch {
	case !n.Settings.IsEncrypted():
		if changed.Full {
			t.view = nil
			t.wake.Send()
		}
		return nil
	case t.view == nil || changed.Full || changed.Peers:
		next = *newView(t.config.Node, n)
	default:
		next = *t.view
	}
	if t.view == nil || changed.Full {
		t.lookUp.Send()
	}
	next.unreachable, next.lastContact = n.Unreachable, n.LastContact
	t.view = &next
	if changed.Full || changed.Peers || changed.Unreachable {
		t.wake.Send()
	}
	return t.problem
}

// Run keeps the tunnels until ctx is done. They stay in place when it returns.
func (t *Tunnels) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.runSyncLoop(ctx) })
	g.Go(func() error { return t.runAddressLoop(ctx) })
	return g.Wait()
}

// runAddressLoop follows the node's public address while encryption is on.
func (t *Tunnels) runAddressLoop(ctx context.Context) error {
	for due := (<-chan time.Time)(nil); t.lookUp.WaitOr(ctx, due); {
		if t.currentView() == nil {
			due = nil
			continue
		}
		public, err := t.config.PublicAddresses(ctx)
		if err != nil {
			t.config.Log.Debug("cannot find out the node's public address", "err", err)
			due = time.After(attemptTime)
			continue
		}
		t.mu.Lock()
		t.public = public
		t.mu.Unlock()
		t.wake.Send()
		due = time.After(addressInterval)
	}
	return nil
}

func (t *Tunnels) currentView() *view {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.view
}

func (t *Tunnels) runSyncLoop(ctx context.Context) error {
	defer t.device.close()
	for due := (<-chan time.Time)(nil); t.wake.WaitOr(ctx, due); {
		v := t.currentView()
		if v == nil {
			due = t.turnOff()
			continue
		}
		status, problem := t.sync(ctx, v, time.Now())
		if ctx.Err() != nil {
			return nil
		}
		t.publish(status, problem)
		if t.failures >= failureThreshold {
			backoff.Sleep(ctx, scanInterval) // starting a process is expensive
		}
		due = time.After(checkInterval + time.Duration(len(v.peers))*intervalPerPeer)
	}
	return nil
}

// turnOff removes the device and the keys. It returns when to try again, or nil.
func (t *Tunnels) turnOff() <-chan time.Time {
	clear(t.sessions)
	t.publish(nil, nil)
	if err := errors.Join(t.device.remove(), os.RemoveAll(t.config.Dir)); err != nil {
		t.config.Log.Warn("cannot remove the WireGuard device; retrying", "err", err)
		return time.After(attemptTime)
	}
	return nil
}

// Cleanup removes the device of a cluster, and the node's keys.
func Cleanup(name, dir string) error {
	d := device{process: Process{Device: name, Dir: dir}}
	return errors.Join(d.remove(), os.RemoveAll(dir))
}

// publish stores a report and, if it has changed, saves and announces it.
func (t *Tunnels) publish(status *encryption.Status, problem error) {
	t.mu.Lock()
	previous := t.status
	t.status, t.problem = status, problem
	t.mu.Unlock()
	if reflect.DeepEqual(previous, status) {
		return
	}
	t.changed.Send()
	if status == nil {
		return
	}
	t.logChange(previous, status)
	if err := atomicfile.WriteJSON(filepath.Join(t.config.Dir, statusFile), status); err != nil {
		t.config.Log.Warn("cannot save the state of the tunnels for a restart", "err", err)
	}
}

func (t *Tunnels) logChange(previous, status *encryption.Status) {
	switch {
	case status.Error != "":
		t.config.Log.Error("cannot set up WireGuard; retrying", "err", status.Error)
	case status.IsEnforced() && !previous.IsEnforced():
		t.config.Log.Info("traffic between nodes is encrypted")
	}
	for _, node := range status.NoHandshake {
		if !previous.Lacks(node) {
			t.config.Log.Info("no direct tunnel to a node; using a relay if there is one", "node", node)
		}
	}
}
