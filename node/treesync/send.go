package treesync

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// Send serves one pass of a Receiver from a directory, which may change meanwhile. It closes conn.
func Send(ctx context.Context, conn net.Conn, dir string) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &sender{out: newEncoder(timedConn{conn}), cancel: cancel}
	old, err := s.readRequest(newDecoder(timedConn{conn}))
	sum := ""
	if err == nil {
		sum, err = s.sendTree(ctx, dir, old)
	}
	if err != nil {
		s.out.int(opFail)
		s.out.string(err.Error()[:min(len(err.Error()), maxMessage)])
		_ = s.out.Flush() // the connection may be what has failed
		return err
	}
	s.out.int(opProgress, s.done.Load(), s.done.Load(), opEnd)
	s.out.string(sum)
	s.out.int(s.changes, s.unstable)
	return s.out.Flush()
}

// sender is the source's side of one pass.
type sender struct {
	request
	hasher *hasher
	cancel context.CancelCauseFunc // ends the pass

	links   map[fileID]firstLink
	claimed map[*inode]bool // the destination's files that already stand for a file of the source

	changes, unstable int64 // as in Result
	done, total       atomic.Int64

	mu  sync.Mutex
	out encoder // guarded by mu while the heartbeat runs
}

// readRequest returns the destination's tree.
func (s *sender) readRequest(in *decoder) (old *inode, err error) {
	if v := in.int(); in.err == nil && v != version {
		return nil, fmt.Errorf("the destination uses version %d of the protocol, and the source %d: "+
			"upgrade the older agent", v, version)
	}
	s.request = request{in.string(keySize), in.int(), in.int()}
	old = in.tree(new([]*inode), 0)
	if in.err != nil {
		return nil, in.err
	}
	s.hasher, err = newHasher(s.request)
	return old, err
}

// sendTree sends the operations that turn old into dir, and returns the checksum of the result.
func (s *sender) sendTree(ctx context.Context, dir string, old *inode) (string, error) {
	defer s.startHeartbeat(ctx)()
	root, err := openRoot(dir)
	if err != nil {
		return "", err
	}
	defer root.close()
	if s.flags&(flagMeasure|flagMakeRoom) != 0 {
		if err := s.survey(ctx, root, old, map[fileID]bool{}); err != nil {
			return "", err
		}
	}
	s.links, s.claimed = map[fileID]firstLink{}, map[*inode]bool{}
	tree, err := root.describe()
	if err != nil {
		return "", err
	}
	if err := s.sendDir(ctx, root, tree, old); err != nil {
		return "", err
	}
	return checksum(tree), nil
}

// startHeartbeat reports progress until stop is called.
func (s *sender) startHeartbeat(ctx context.Context) (stop func()) {
	return wakeup.Every(ctx, heartbeatInterval, func() {
		s.emit(opProgress, func(e encoder) {
			e.int(s.done.Load(), s.total.Load())
			_ = e.Flush() // emit checks for errors
		})
	})
}

// emit sends an operation, whose arguments write adds. If the connection fails, the pass's context ends.
func (s *sender) emit(op int64, write func(encoder)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out.int(op)
	write(s.out)
	if err := s.out.err(); err != nil {
		s.cancel(err)
	}
}

func (s *sender) emitInts(op int64, values ...int64) {
	s.emit(op, func(e encoder) { e.int(values...) })
}

func (s *sender) emitName(op int64, name string) { s.emit(op, func(e encoder) { e.string(name) }) }
