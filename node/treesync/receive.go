package treesync

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

var (
	// ErrFull means that the destination's disk or quota is full.
	ErrFull = errors.New("the destination is full")
	// errMismatch means that something else has changed the destination.
	errMismatch = errors.New("the copy differs from its source, so it will be read again and repaired")
)

// Pass describes one pass.
type Pass struct {
	Dir string // the destination; nothing else may write to it
	// Dial returns a connection whose other end is given to Send. Receive closes it.
	Dial func(context.Context) (net.Conn, error)
	// Thorough makes the source read every file. Otherwise it skips those whose times are unchanged, and may miss a
	// write.
	Thorough bool
	// Progress gets how many bytes the source has compared or sent. It may be nil.
	Progress func(done, total int64)
	// Advanced is called whenever the source has compared or sent more, even if the total is unknown. It may be nil.
	Advanced func()

	exact bool // see Mirror
}

// Result is the outcome of a pass.
type Result struct {
	Total    int64 // bytes of data in the tree
	Sent     int64 // bytes of data that were sent
	Changes  int64 // files that were changed or touched since the pass before
	Unstable int64 // files that changed or vanished while they were read
}

// Receiver is the destination's side of all passes. It keeps the digests of the destination's blocks in memory. A new
// Receiver continues where another has stopped, after reading the destination once. It is not safe for concurrent use.
type Receiver struct {
	request request
	hasher  *hasher
	tree    *inode              // the destination after the last pass; nil if that has failed
	files   map[uint64]content  // by inode number
	full    bool                // the destination has been full since the last complete pass
	sync    func(*handle) error // syncFileSystem, except in tests
}

// NewReceiver returns a Receiver for a tree of up to about capacity bytes. A larger one only needs more memory.
func NewReceiver(capacity int64) (*Receiver, error) {
	key := make([]byte, keySize)
	rand.Read(key)
	r := &Receiver{request: request{key: string(key), blockSize: blockSizeFor(capacity)}, sync: syncFileSystem}
	var err error
	r.hasher, err = newHasher(r.request)
	return r, err
}

// Receive performs a pass. If it succeeds, the destination is verified to be what the source has read. That is the
// source's tree if the pass is thorough, and nothing has changed the source meanwhile. The caller makes it durable.
func (r *Receiver) Receive(ctx context.Context, pass Pass) (Result, error) {
	root, err := openRoot(pass.Dir)
	if err != nil {
		return Result{}, err
	}
	defer root.close()
	result, err := r.receive(ctx, root, pass)
	switch {
	case err == nil:
		r.full = false
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		r.full, err = true, fmt.Errorf("%w: %w", ErrFull, err)
	}
	return result, err
}

func (r *Receiver) receive(ctx context.Context, root *handle, pass Pass) (Result, error) {
	r.request.flags = r.flagsFor(pass)
	if r.tree == nil {
		if err := r.scan(ctx, root); err != nil {
			return Result{}, err
		}
	}
	conn, err := pass.Dial(ctx)
	if err != nil {
		return Result{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := r.sendRequest(conn); err != nil {
		return Result{}, err
	}
	r.tree = nil
	a := applier{Receiver: r, in: newDecoder(timedConn{conn}), progress: pass.Progress}
	a.advanced = pass.Advanced
	sum, err := a.run(root)
	if err != nil {
		return a.result, err
	}
	if err := r.scan(ctx, root); err != nil {
		return a.result, err
	}
	if checksum(r.tree) != sum {
		r.tree, r.files = nil, nil
		return a.result, errMismatch
	}
	if a.result.Sent < writebackSize {
		return a.result, nil
	}
	return a.result, r.flush(root) // so that little is left to write after the last pass
}

// flush writes the destination to disk, or empties it if that fails. The kernel reports a failed write only once, and
// the file looks complete until it leaves the cache.
func (r *Receiver) flush(root *handle) error {
	failure := r.sync(root)
	if failure == nil {
		return nil
	}
	r.tree, r.files = nil, nil
	names, err := root.names()
	for i := 0; i < len(names) && err == nil; i++ {
		err = root.remove(names[i])
	}
	return errors.Join(failure, err)
}

func (r *Receiver) flagsFor(pass Pass) (flags int64) {
	if pass.Thorough {
		flags |= flagThorough
	}
	if r.tree == nil && pass.Progress != nil {
		flags |= flagMeasure
	}
	if pass.exact {
		flags |= flagExact
	}
	if r.full {
		flags |= flagMakeRoom
	}
	return flags
}

func (r *Receiver) sendRequest(conn net.Conn) error {
	out := newEncoder(timedConn{conn})
	out.int(version)
	out.string(r.request.key)
	out.int(r.request.blockSize, r.request.flags)
	out.tree(r.tree, map[*inode]int64{})
	return out.Flush()
}

func syncFileSystem(dir *handle) error {
	f, err := dir.open(unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	return dir.place.wrap("sync", unix.Syncfs(int(f.Fd())))
}
