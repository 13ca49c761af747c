package relay

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// queryTimeout is how long a flow may be idle if its client has sent one datagram, and streamTimeout if it has sent
	// more. These are the defaults of conntrack.
	queryTimeout  = 30 * time.Second
	streamTimeout = 2 * time.Minute
	maxDatagram   = 64 << 10
)

// flowKey identifies the datagrams of one client to one destination.
type flowKey struct{ client, to netip.AddrPort }

// flow has a socket of its own, so that the target's replies tell which client they are for.
type flow struct {
	flowKey
	target   netip.AddrPort
	conn     *net.UDPConn
	isStream atomic.Bool
}

// flowTable holds the open flows. Safe for concurrent use.
type flowTable struct {
	quota        *quota
	queryTimeout time.Duration // see the constant
	buffers      sync.Pool     // of *[maxDatagram]byte; a flow that waits holds none

	mu   sync.Mutex
	open map[flowKey]*flow // guarded by mu
}

func newFlowTable(log *slog.Logger) *flowTable {
	return &flowTable{
		quota:        newQuota("UDP flows", log),
		queryTimeout: queryTimeout,
		buffers:      sync.Pool{New: func() any { return new([maxDatagram]byte) }},
		open:         map[flowKey]*flow{},
	}
}

// serveUDP relays datagrams until the sockets are closed, and then ends all flows.
func (r *Relay) serveUDP(ctx context.Context, s *Sockets) {
	var replying sync.WaitGroup
	defer replying.Wait()
	defer r.flows.endForbidden(nil)
	buffer := make([]byte, maxDatagram)
	for {
		n, key, err := s.receive(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			backoff.Sleep(ctx, retryDelay)
			continue
		}
		f, isNew := r.flows.flowFor(key, &r.ports)
		if f == nil {
			continue
		}
		f.isStream.Store(!isNew)
		r.flows.keepAlive(f)
		_, _ = f.conn.Write(buffer[:n]) // UDP may lose datagrams
		if isNew {
			replying.Go(func() { r.flows.relayReplies(f, s) })
		}
	}
}

// flowFor returns the flow of a datagram, or nil if it is refused. It loads the ports while it holds the lock, so that
// endForbidden cannot miss a flow that earlier ports have allowed.
func (t *flowTable) flowFor(key flowKey, ports *atomic.Pointer[portIndex]) (f *flow, isNew bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.open[key]; f != nil {
		return f, false
	}
	target, ok := ports.Load().find(corev1.ProtocolUDP, key.to).choose(key.client.Addr())
	if !ok || !t.quota.acquire(key.client.Addr()) {
		return nil, false
	}
	conn, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(target))
	if err != nil {
		t.quota.release(key.client.Addr())
		return nil, false
	}
	t.open[key] = &flow{flowKey: key, target: target, conn: conn}
	return t.open[key], true
}

func (t *flowTable) keepAlive(f *flow) {
	timeout := t.queryTimeout
	if f.isStream.Load() {
		timeout = streamTimeout
	}
	_ = f.conn.SetReadDeadline(time.Now().Add(timeout)) // an error means that the flow has ended
}

// relayReplies sends the target's datagrams to the client, until the flow is idle, ended, or refused by the target.
func (t *flowTable) relayReplies(f *flow, s *Sockets) {
	for f.awaitReply() == nil {
		buffer := t.buffers.Get().(*[maxDatagram]byte)
		if n, err := f.conn.Read(buffer[udpHeaderBytes:]); err == nil {
			t.keepAlive(f)
			_ = s.reply(f.flowKey, buffer[:udpHeaderBytes+n]) // UDP may lose datagrams
		}
		t.buffers.Put(buffer)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end(f)
}

// awaitReply waits until the target has sent a datagram, without reading it.
func (f *flow) awaitReply() error {
	raw, err := f.conn.SyscallConn()
	if err != nil {
		return err
	}
	var peekErr error
	err = raw.Read(func(fd uintptr) (done bool) {
		_, _, peekErr = unix.Recvfrom(int(fd), nil, unix.MSG_PEEK)
		return !errors.Is(peekErr, unix.EAGAIN)
	})
	return errors.Join(err, peekErr)
}

// endForbidden ends the flows whose clients may not reach their targets by these ports.
func (t *flowTable) endForbidden(ports portIndex) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, f := range t.open {
		if !slices.Contains(ports.find(corev1.ProtocolUDP, key.to).targetsFor(key.client.Addr()), f.target) {
			t.end(f)
		}
	}
}

// end closes a flow, unless it has ended already. The caller holds mu.
func (t *flowTable) end(f *flow) {
	if t.open[f.flowKey] == f {
		delete(t.open, f.flowKey)
		f.conn.Close()
		t.quota.release(f.client.Addr())
	}
}
