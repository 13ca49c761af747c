// Package httptap records how Pods respond to the HTTP/1 requests that pass this node, whichever way they take: a
// published port, a Service, another Pod, or a Docker network. It reads copies of packets, so it cannot delay or break
// a request. See DESIGN.md.
package httptap

import (
	"context"
	"hash/maphash"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/responselog"
)

// Packets are read in batches of at most batchSize, with batchPause between them. That bounds the CPU time.
const (
	batchSize  = 512
	batchPause = 40 * time.Millisecond
)

// Tap follows the requests to the endpoints of all Services. Safe for concurrent use.
type Tap struct {
	log               *slog.Logger
	cidrChanged       wakeup.Signal
	namespacesChanged wakeup.Signal

	mu         sync.Mutex
	tracker                                      // guarded by mu
	services   map[types.NamespacedName]*service // guarded by mu
	namespaces map[*namespace]bool               // guarded by mu
}

// New returns a Tap. The caller must call Run.
func New(log *slog.Logger) *Tap {
	return &Tap{
		log:               log,
		cidrChanged:       wakeup.New(),
		namespacesChanged: wakeup.New(),
		tracker:           tracker{seed: maphash.MakeSeed(), pods: map[netip.Addr]*pod{}},
		services:          map[types.NamespacedName]*service{},
		namespaces:        map[*namespace]bool{{}: true}, // the host's
	}
}

// Responses reports on all Services. It is a responselog.Source.
func (t *Tap) Responses(context.Context, []responselog.Switch) (_ responses.Report, ok bool) {
	return t.report(time.Now()), true
}

func (t *Tap) report(now time.Time) (report responses.Report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.pods {
		p.expirePending(now)
	}
	for name, s := range t.services {
		s.addTo(&report, name, now)
	}
	return report
}

// Run reads packets until ctx ends. If it cannot, the node works on without it, and verdicts say what was not checked.
func (t *Tap) Run(ctx context.Context) error {
	readers := readers{}
	defer readers.retain(nil)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.cidrChanged:
			readers.retain(nil)
		case <-t.namespacesChanged:
		}
		wanted := t.wantedNamespaces()
		readers.retain(wanted)
		for ns := range wanted {
			if readers[ns] == nil {
				readers[ns] = t.start(ctx, ns)
			}
		}
	}
}

// start starts to read a namespace's packets for the current range of Pods.
func (t *Tap) start(ctx context.Context, ns *namespace) (stop func()) {
	const warning = "cannot read packets: responses that bypass the router may not count for verdicts"
	t.mu.Lock()
	r := &reader{tap: t, cidr: t.cidr}
	t.mu.Unlock()
	var err error
	if r.socket, err = ns.openSocket(filter(r.cidr, nil)); err != nil {
		t.log.Warn(warning, "err", err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, r.socket.close) // closing is slow, so at the end all readers do it in parallel
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.run(ctx); ctx.Err() == nil {
			t.log.Warn(warning, "err", err)
		}
		r.socket.close()
		t.forgetAllPending()
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (t *Tap) forgetAllPending() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, p := range t.pods {
		p.forgetPending(now)
	}
}

// reader passes the packets of a socket to a Tap. A request whose response was missed would seem to hang, so it makes
// the Tap forget every request to which that may have happened.
type reader struct {
	tap     *Tap
	cidr    netip.Prefix
	socket  *socket
	sampler sampler
	hasGap  bool // packets were dropped after some that may still be in the socket
}

func (r *reader) run(ctx context.Context) error {
	for {
		if err := r.socket.wait(r.sampler.unmuteAt()); err != nil {
			return err
		}
		if err := r.readBatch(time.Now()); err != nil {
			return err
		}
		if !backoff.Sleep(ctx, batchPause) {
			return ctx.Err()
		}
	}
}

func (r *reader) readBatch(now time.Time) error {
	muted := r.sampler.muted
	isEmpty, err := r.socket.read(batchSize, func(s segment) { r.observe(s, now) })
	if err != nil {
		return err
	}
	hasDropped, err := r.socket.hasDropped()
	if err != nil {
		return err
	}
	if r.hasGap || hasDropped {
		r.tap.forgetAllPending()
		r.hasGap = hasDropped || !isEmpty
	}
	if isEmpty { // otherwise it may have requests from before a Pod was muted
		r.sampler.advance(now)
	}
	if slices.Equal(muted, r.sampler.muted) {
		return nil
	}
	return r.socket.setFilter(filter(r.cidr, r.sampler.muted))
}

func (r *reader) observe(s segment, now time.Time) {
	address := s.pod.Addr()
	if r.sampler.isMuted(address) {
		return
	}
	r.tap.mu.Lock()
	defer r.tap.mu.Unlock()
	hasEnded := r.tap.observe(s, now)
	p := r.tap.pods[address]
	hasPending := p != nil && len(p.pending) > 0
	if r.sampler.count(address, hasEnded, hasPending) && hasPending {
		p.forgetPending(now)
	}
}
