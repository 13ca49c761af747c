package nodeapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// BuildContextFunc writes the tar of a Build's context. Only the times in its headers may differ between calls and
// servers: a chunk never ends within a header, so another call can continue it. That does not hold with since,
// so the node then checks the result.
type BuildContextFunc = func(ctx context.Context, w io.Writer, since string, b *object.Build) error

const (
	// contextIdleTimeout is how long a stream waits for its node's next request. A later one starts it again.
	contextIdleTimeout = time.Minute
	// maxContextFailures is how often a context is read in vain before its build fails. A repack can cause one failure.
	maxContextFailures = 5
)

// serveBuildContext responds with one chunk of the context of the node's build.
func (h *Handler) serveBuildContext(w http.ResponseWriter, r *http.Request, id auth.Identity) error {
	var req nodeproto.BuildContextRequest
	if err := request.DecodeBody(r, &req); err != nil {
		return err
	}
	_, b, err := h.ownBuild(r.Context(), id, req.BuildRequest)
	switch {
	case err != nil:
		return err
	case req.Offset < 0:
		return apierrors.NewBadRequest("the offset is negative")
	case h.BuildContext == nil:
		return apierrors.NewBadRequest("this server cannot read the repository")
	}
	chunk, err := h.contexts.read(r.Context(), req, func(ctx context.Context, w io.Writer) error {
		return h.BuildContext(ctx, w, req.Since, b)
	})
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.WriteHeader(http.StatusOK)
	_, _ = w.Write(chunk) // the node asks again
	return nil
}

// contextStreams keeps each builder's place in its context between requests. The zero value is ready to use.
type contextStreams struct {
	running sync.WaitGroup

	mu       sync.Mutex
	byKey    map[streamKey]*contextStream // guarded by mu; a stream is taken out while a request reads it
	isClosed bool                         // guarded by mu
}

// streamKey has the namespace because a node runs one build for each.
type streamKey struct{ node, namespace string }

func keyOfStream(req nodeproto.BuildContextRequest) streamKey {
	return streamKey{req.Node, req.Build.Namespace}
}

// contextStream is one reading of a context. It holds at most two chunks.
type contextStream struct {
	next     nodeproto.BuildContextRequest // the one that continues it
	chunks   chan []byte                   // closed at the end
	err      error                         // valid once chunks is closed
	cancel   context.CancelFunc
	failures int // of this attempt's earlier streams

	isComplete bool
}

// read returns the chunk at an offset, which is empty at the end. It calls write unless the node's stream is there.
func (c *contextStreams) read(
	ctx context.Context, req nodeproto.BuildContextRequest, write func(context.Context, io.Writer) error,
) ([]byte, error) {
	s := c.take(ctx, req, write)
	if s == nil {
		return nil, respond.ErrShuttingDown
	}
	defer c.put(keyOfStream(req), s)
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case chunk, ok := <-s.chunks:
		s.next.Offset += int64(len(chunk))
		if ok || s.err == nil {
			s.isComplete = !ok
			return chunk, nil
		}
	}
	s.next.Offset = -1 // so that the next request starts again
	s.failures++
	message := fmt.Sprintf("read the build's context: %v", s.err)
	if s.failures < maxContextFailures {
		return nil, respond.Unavailable(message)
	}
	return nil, apierrors.NewBadRequest(message)
}

// take returns a stream that is at the request's offset, or nil if the server is stopping.
func (c *contextStreams) take(
	ctx context.Context, req nodeproto.BuildContextRequest, write func(context.Context, io.Writer) error,
) *contextStream {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosed {
		return nil
	}
	old := c.byKey[keyOfStream(req)]
	delete(c.byKey, keyOfStream(req))
	if old != nil && old.next == req {
		return old
	}
	s := &contextStream{next: req, chunks: make(chan []byte)}
	if old != nil {
		old.cancel()
	}
	if old != nil && old.next.Build == req.Build {
		s.failures = old.failures
	}
	ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.running.Go(func() {
		defer close(s.chunks)
		w := &chunkWriter{skip: req.Offset, send: func(chunk []byte) error { return sendChunk(ctx, s.chunks, chunk) }}
		s.err = write(ctx, w)
		if s.err == nil && len(w.chunk) > 0 {
			s.err = w.send(w.chunk)
		}
	})
	return s
}

func sendChunk(ctx context.Context, chunks chan<- []byte, chunk []byte) error {
	select {
	case chunks <- chunk:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(contextIdleTimeout):
		return fmt.Errorf("the node has not read on for %s", contextIdleTimeout)
	}
}

// put keeps a stream for its node's next request.
func (c *contextStreams) put(key streamKey, s *contextStream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosed || s.isComplete || c.byKey[key] != nil {
		s.cancel()
		return
	}
	if c.byKey == nil {
		c.byKey = map[streamKey]*contextStream{}
	}
	c.byKey[key] = s
}

// run ends all streams when ctx is done.
func (c *contextStreams) run(ctx context.Context) error {
	<-ctx.Done()
	c.mu.Lock()
	c.isClosed = true
	for _, s := range c.byKey {
		s.cancel()
	}
	c.mu.Unlock()
	c.running.Wait()
	return context.Cause(ctx)
}

// chunkWriter drops the first bytes that it gets, and sends the rest in chunks. The last one stays in chunk.
type chunkWriter struct {
	skip  int64
	chunk []byte
	send  func([]byte) error
}

func (w *chunkWriter) Write(p []byte) (int, error) {
	skipped := min(w.skip, int64(len(p)))
	w.skip -= skipped
	for rest := p[skipped:]; len(rest) > 0; {
		if len(w.chunk) == nodeproto.ContextChunkBytes {
			if err := w.send(w.chunk); err != nil {
				return 0, err
			}
			w.chunk = make([]byte, 0, nodeproto.ContextChunkBytes)
		}
		n := min(len(rest), nodeproto.ContextChunkBytes-len(w.chunk))
		w.chunk, rest = append(w.chunk, rest[:n]...), rest[n:]
	}
	return len(p), nil
}
