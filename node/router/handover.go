package router

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/unixsock"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

// handoverTimeout bounds how long another router may take to hand over, or to take over.
const handoverTimeout = 10 * time.Second

// handoverState is the state that a router passes to its successor along with its sockets. It never touches the disk,
// because it contains the private keys of all certificates.
type handoverState struct {
	Ports        []int32 `json:"ports"`             // the port of each socket, in order; the relay's follow
	ForeignPorts []int32 `json:"foreign,omitempty"` // ports that other processes use
	Config       Update  `json:"known"`
}

// takeOver takes over from the routers with lower numbers, and reports whether it found a router to take over from. If
// a router with a higher number is running, r is an old router that was restarted. r then starts draining immediately,
// and taken is true.
func (r *Router) takeOver(ctx context.Context) (taken bool, err error) {
	numbers, err := ListNumbers(r.Dir)
	if err != nil {
		return false, err
	}
	for _, number := range slices.Backward(numbers) {
		if number == r.Number {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, r.handoverTimeout)
		conn, err := unixsock.Dial(ctx, socketPath(r.Dir, number, handoverSuffix))
		cancel()
		if err != nil {
			continue // that router has exited
		}
		if number > r.Number {
			r.startDraining()
			return true, conn.Close()
		}
		err = r.receiveHandover(conn)
		if err == nil {
			r.Log.Info("took over from another router", "number", number)
			return true, nil
		}
		r.Log.Warn("handover from the previous router failed", "number", number, "err", err)
		r.listeners.portGracePeriod = 0 // the previous router will not reclaim its ports
	}
	return false, nil
}

// receiveHandover takes over from the router at the other end of conn.
func (r *Router) receiveHandover(conn *net.UnixConn) error {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(r.handoverTimeout)) // if this fails, so does the I/O below
	files, err := unixsock.ReceiveFiles(conn)
	defer func() {
		for _, f := range files {
			f.Close() // the listeners have copies
		}
	}()
	if err != nil {
		return err
	}
	var state handoverState
	if err := json.NewDecoder(conn).Decode(&state); err != nil {
		return errors.New("cannot decode the previous router's state") // err may quote Secrets
	}
	if len(state.Ports) > len(files) {
		return fmt.Errorf("received %d sockets for %d ports", len(files), len(state.Ports))
	}
	if err := r.relay.inherit(files[len(state.Ports):]); err != nil {
		return fmt.Errorf("cannot use the inherited sockets of the relay: %w", err)
	}
	for i, f := range files[:len(state.Ports)] {
		listener, err := net.FileListener(f)
		if err != nil {
			return fmt.Errorf("cannot use the inherited socket for port %d: %w", state.Ports[i], err)
		}
		r.listeners.inherited[state.Ports[i]] = listener
	}
	r.listeners.reserveForeignPorts(state.ForeignPorts)
	r.Apply(&state.Config)
	_, err = io.WriteString(conn, "!") // tells the old router to start draining
	return err
}

// serveHandovers hands over to the next router that asks, until ctx ends.
func (r *Router) serveHandovers(ctx context.Context) error {
	listener, remove, err := r.listenUnix(handoverSuffix)
	if err != nil {
		return fmt.Errorf("listen for the next router: %w", err)
	}
	defer remove()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		<-ctx.Done()
		return listener.Close()
	})
	g.Go(func() error {
		for ctx.Err() == nil {
			conn, err := listener.AcceptUnix()
			if err != nil {
				return ignoreIfCanceled(ctx, err)
			}
			if err := r.handOver(conn); err != nil {
				r.Log.Warn("handover to the new router failed; continuing to serve", "err", err)
			}
		}
		return nil
	})
	return g.Wait()
}

// ignoreIfCanceled returns err, or nil if ctx has ended.
func ignoreIfCanceled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// handOver passes the sockets and the state to the router at the other end of conn, and starts draining once that
// router is serving.
func (r *Router) handOver(conn *net.UnixConn) error {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(r.handoverTimeout)) // if this fails, so does the I/O below
	if r.draining.Load() {
		return nil
	}
	ports, files, err := r.listeners.dupSockets()
	relayFiles, relayErr := r.relay.dupSockets()
	files = append(files, relayFiles...)
	foreign := r.listeners.foreignPorts()
	defer func() {
		for _, f := range files {
			f.Close()
		}
	}()
	if err := errors.Join(err, relayErr); err != nil {
		return err
	}
	if err := unixsock.SendFiles(conn, files); err != nil {
		return err
	}
	r.mu.Lock()
	state, err := json.Marshal(handoverState{Ports: ports, ForeignPorts: foreign, Config: r.config.FullUpdate()})
	r.mu.Unlock()
	if err != nil {
		return err
	}
	if _, err := conn.Write(state); err != nil {
		return err
	}
	if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
		return fmt.Errorf("wait for the new router to start serving: %w", err)
	}
	r.startDraining()
	r.Log.Info("handed over to the new router; draining connections")
	return nil
}

// startDraining leaves new connections to another router.
func (r *Router) startDraining() {
	r.draining.Store(true)
	r.listeners.stopAccepting()
	r.relay.stopAccepting()
}

// dupSockets returns copies of the open sockets, with their ports.
func (s *listenerSet) dupSockets() (ports []int32, files []*os.File, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for port, pl := range s.listening {
		if len(files) == unixsock.MaxFiles-relay.SocketCount {
			break // the successor opens further ports itself
		}
		f, err := pl.listener.File()
		if err != nil {
			return nil, files, fmt.Errorf("duplicate the socket of port %d: %w", port, err)
		}
		ports = append(ports, port)
		files = append(files, f)
	}
	return ports, files, nil
}

// foreignPorts returns the ports that other processes use or have only just released.
func (s *listenerSet) foreignPorts() []int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.foreign))
}

// reserveForeignPorts keeps the router off these ports for hostport.GracePeriod, so that the processes that used them
// can restart.
func (s *listenerSet) reserveForeignPorts(foreign []int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, port := range foreign {
		s.foreign[port] = time.Now()
	}
}
