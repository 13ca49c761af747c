package dns

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// listener holds the two sockets of an address.
type listener struct {
	udp *net.UDPConn
	tcp *net.TCPListener
}

// listen opens both sockets, even before an interface has the address: the bridge that has it may be made later.
func listen(ctx context.Context, address netip.AddrPort) (*listener, error) {
	config := net.ListenConfig{Control: freeBind}
	udp, err := config.ListenPacket(ctx, "udp", address.String())
	if err != nil {
		return nil, err
	}
	tcp, err := config.Listen(ctx, "tcp", address.String())
	if err != nil {
		return nil, errors.Join(err, udp.Close())
	}
	return &listener{udp: udp.(*net.UDPConn), tcp: tcp.(*net.TCPListener)}, nil
}

func freeBind(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) {
		set = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_FREEBIND, 1)
	})
	return errors.Join(err, set)
}

const (
	// lastAnswers bounds how long shutdown waits for upstream nameservers to answer pending questions.
	lastAnswers = 200 * time.Millisecond
	// lastReads bounds how long shutdown waits for queued questions to be read. That is normally immediate, except on a
	// very busy machine.
	lastReads = 5 * time.Second
)

// run serves until ctx ends, left is closed (errLeft) or a socket fails. It still answers questions that have already
// arrived, within lastAnswers. Later ones are refused at once, so that no client waits for a timeout. Then run closes
// both sockets.
func (l *listener) run(ctx context.Context, s *Server, left <-chan struct{}) error {
	defer l.tcp.Close()
	defer l.udp.Close()
	answering, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	reading, stopReading := context.WithCancel(context.WithoutCancel(ctx))
	defer stopReading()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		select {
		case <-left:
			return errLeft
		case <-ctx.Done():
			return nil
		}
	})
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(lastAnswers, giveUp)
		time.AfterFunc(lastReads, stopReading)
	})()
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) { s.handle(answering, w, r) })
	udp := &dns.Server{PacketConn: l.udp, UDPSize: udpSize, Handler: handler}
	tcp := &dns.Server{Listener: l.tcp, Handler: handler}
	serveOne(ctx, g, udp, func(<-chan struct{}) { l.finishUDP(reading) })
	serveOne(ctx, g, tcp, func(ended <-chan struct{}) { l.finishTCP(answering, ended) })
	return g.Wait()
}

// serveOne serves one socket until ctx ends and finish has returned. The channel ended is closed when the server has
// stopped.
func serveOne(ctx context.Context, g *errgroup.Group, server *dns.Server, finish func(ended <-chan struct{})) {
	started := make(chan struct{})
	ended := make(chan struct{})
	server.NotifyStartedFunc = func() { close(started) }
	g.Go(func() error {
		defer close(ended)
		if err := server.ActivateAndServe(); ctx.Err() == nil {
			return err
		}
		return nil // finish may close the socket
	})
	g.Go(func() error {
		select {
		case <-started: // a server that has not started cannot be shut down
		case <-ended:
			return nil
		}
		select {
		case <-ctx.Done():
			finish(ended)
			return server.ShutdownContext(context.WithoutCancel(ctx))
		case <-ended:
			return nil
		}
	})
}

// finishUDP returns when all questions in the socket have been read, or ctx ends. Closing the socket would lose them
// silently.
func (l *listener) finishUDP(ctx context.Context) {
	socket, err := l.udp.SyscallConn()
	if err != nil {
		return // it is closed already
	}
	seal(socket)
	awaitRead(ctx, socket)
}

// seal connects a socket to itself, so that it receives nothing from others any more. That fails only if no interface
// has the address, and then there are no questions either.
func seal(socket syscall.RawConn) {
	_ = socket.Control(func(fd uintptr) {
		if self, err := unix.Getsockname(int(fd)); err == nil {
			_ = unix.Connect(int(fd), self)
		}
	})
}

// finishTCP returns when all connections have been served and closed, or ctx ends.
func (l *listener) finishTCP(ctx context.Context, ended <-chan struct{}) {
	socket, err := l.tcp.SyscallConn()
	if err != nil {
		return // it is closed already
	}
	awaitRead(ctx, socket)
	l.tcp.Close()
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// awaitRead returns when a socket has nothing left to read or accept, or ctx ends.
func awaitRead(ctx context.Context, socket syscall.RawConn) {
	const again = time.Millisecond
	for hasInput(socket) {
		select {
		case <-time.After(again):
		case <-ctx.Done():
			return
		}
	}
}

func hasInput(socket syscall.RawConn) (something bool) {
	err := socket.Control(func(fd uintptr) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		something = n > 0 || errors.Is(err, unix.EINTR)
	})
	return err == nil && something
}
