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
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/socket"
)

const (
	// maxSockets is how many sockets the kernel passes on at a time. The successor opens further ports itself.
	maxSockets = 250
	// takeOverTime bounds how long another router may take to hand over, or to take over.
	takeOverTime = 10 * time.Second
)

// handoverState is the state that a router passes to its successor along with its sockets. It never touches the disk,
// because it contains the private keys of all certificates.
type handoverState struct {
	Ports   []int32 `json:"ports"`             // of the sockets, in their order
	Foreign []int32 `json:"foreign,omitempty"` // ports that something else uses
	Known   Update  `json:"known"`
}

// takeOver takes over from the routers with lower numbers, and reports whether there was one. If a router with a higher
// number exists, this one is an old router that was restarted, and it steps down at once.
func (r *Router) takeOver(ctx context.Context) (taken bool, err error) {
	numbers, err := Numbers(r.Dir)
	if err != nil {
		return false, err
	}
	for _, number := range slices.Backward(numbers) {
		if number == r.Number {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, takeOverTime)
		conn, err := socket.Dial(ctx, socketPath(r.Dir, number, takeOverSuffix))
		cancel()
		if err != nil {
			continue // that router has exited
		}
		if number > r.Number {
			r.leaving.Store(true)
			r.ports.leave()
			return true, conn.Close()
		}
		err = r.inherit(conn)
		if err == nil {
			r.Log.Info("took over from another router", "number", number)
			return true, nil
		}
		r.Log.Warn("another router does not hand over", "number", number, "err", err)
		r.ports.returnTime = 0 // that router will not come back for its ports
	}
	return false, nil
}

// inherit takes over from the router at the other end of conn.
func (r *Router) inherit(conn *net.UnixConn) error {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(takeOverTime)) // fails if the connection has ended, and so does the rest
	files, err := receiveFiles(conn)
	defer func() {
		for _, f := range files {
			f.Close() // the listeners have copies
		}
	}()
	if err != nil {
		return err
	}
	var left handoverState
	if err := json.NewDecoder(conn).Decode(&left); err != nil {
		return errors.New("its state cannot be read") // err may quote Secrets
	}
	if len(left.Ports) != len(files) {
		return fmt.Errorf("it sent %d sockets for %d ports", len(files), len(left.Ports))
	}
	for i, f := range files {
		listener, err := net.FileListener(f)
		if err != nil {
			return fmt.Errorf("use its socket of port %d: %w", left.Ports[i], err)
		}
		r.ports.inherited[left.Ports[i]] = listener
	}
	r.ports.expect(left.Foreign)
	r.Apply(&left.Known)
	_, err = io.WriteString(conn, "!") // tells the old router that it may leave
	return err
}

// sendFiles sends file descriptors, attached to a one-byte message.
func sendFiles(conn *net.UnixConn, files []*os.File) error {
	var descriptors []int
	for _, f := range files {
		raw, err := f.SyscallConn() // not f.Fd, which would make the socket block here, too
		if err != nil {
			return err
		}
		if err := raw.Control(func(fd uintptr) { descriptors = append(descriptors, int(fd)) }); err != nil {
			return err
		}
	}
	_, _, err := conn.WriteMsgUnix([]byte{0}, syscall.UnixRights(descriptors...), nil)
	return err
}

// receiveFiles receives the file descriptors that sendFiles sent.
func receiveFiles(conn *net.UnixConn) (files []*os.File, err error) {
	passed := make([]byte, syscall.CmsgSpace(4*maxSockets))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), passed)
	if err != nil {
		return nil, err
	}
	messages, err := syscall.ParseSocketControlMessage(passed[:n])
	if err != nil {
		return nil, err
	}
	for i := range messages {
		descriptors, err := syscall.ParseUnixRights(&messages[i])
		if err != nil {
			return files, err
		}
		for _, fd := range descriptors {
			syscall.CloseOnExec(fd)
			files = append(files, os.NewFile(uintptr(fd), "listener"))
		}
	}
	return files, nil
}

// serveSuccessors hands over to the next router that asks, until ctx ends.
func (r *Router) serveSuccessors(ctx context.Context) error {
	listener, remove, err := r.listenUnix(takeOverSuffix)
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
				return unlessDone(ctx, err)
			}
			if err := r.handOver(conn); err != nil {
				r.Log.Warn("another router did not take over; continuing to serve", "err", err)
			}
		}
		return nil
	})
	return g.Wait()
}

// unlessDone returns err, or nil if ctx has ended.
func unlessDone(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// handOver passes the sockets and the state to the router at the other end of conn, and steps down once that router is
// serving.
func (r *Router) handOver(conn *net.UnixConn) error {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(takeOverTime)) // fails if the connection has ended, and so does the rest
	if r.leaving.Load() {
		return nil
	}
	numbers, files, err := r.ports.files()
	foreign := r.ports.usedByOthers()
	defer func() {
		for _, f := range files {
			f.Close()
		}
	}()
	if err != nil {
		return err
	}
	if err := sendFiles(conn, files); err != nil {
		return err
	}
	r.mu.Lock()
	all, err := json.Marshal(handoverState{Ports: numbers, Foreign: foreign, Known: r.known.all()})
	r.mu.Unlock()
	if err != nil {
		return err
	}
	if _, err := conn.Write(all); err != nil {
		return err
	}
	if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
		return fmt.Errorf("wait until it serves: %w", err)
	}
	r.leaving.Store(true)
	r.ports.leave()
	r.Log.Info("another router has taken over; finishing open requests")
	return nil
}

// files returns copies of the open sockets, with their ports.
func (p *ports) files() (numbers []int32, files []*os.File, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for port, d := range p.listening {
		if len(files) == maxSockets {
			break
		}
		f, err := d.listener.File()
		if err != nil {
			return nil, files, fmt.Errorf("copy the socket of port %d: %w", port, err)
		}
		numbers = append(numbers, port)
		files = append(files, f)
	}
	return numbers, files, nil
}

// usedByOthers returns the ports that other programs use or have only just released.
func (p *ports) usedByOthers() []int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.foreign))
}

// expect reserves ports for returnTime for the other programs that used them.
func (p *ports) expect(foreign []int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, port := range foreign {
		p.foreign[port] = time.Now()
	}
}
