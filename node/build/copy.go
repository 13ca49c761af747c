package build

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// copyPatience is how long copies may fail before that counts as a failed pull. Servers need up to a minute to
	// replace a node that has died with the only copy.
	copyPatience = 2 * time.Minute
	// copyRetryDelay spares the peers, because Pods that wait ask every second.
	copyRetryDelay = 3 * time.Second
	// failureMemory is longer than the longest back-off of a pull.
	failureMemory = 10 * time.Minute
	dialTimeout   = 10 * time.Second
	// stallCheckInterval is how long a peer may be silent before the servers are asked whether it is still a source.
	stallCheckInterval = 10 * time.Second
	// stallTimeout is long, because the classic image store writes a whole image to disk before its first byte.
	stallTimeout = 10 * time.Minute
	// maxLayersSize is far more than the digests of the 128 layers that an image can have.
	maxLayersSize = 64 << 10
	maxErrorSize  = 4 << 10
)

// copyFailure is a series of failed attempts to copy an image.
type copyFailure struct {
	first, last time.Time
	err         error
}

// EnsureImage is like the runtime's for a built image, but copies it from another node if this one lacks it. The error
// is a *runtime.WaitError while the image is being built, or may arrive soon.
func (r *Runner) EnsureImage(ctx context.Context, name string) (id string, err error) {
	unlock, err := r.copies.LockContext(ctx, name)
	if err != nil {
		return "", err
	}
	defer unlock()
	id, err = r.cfg.Runtime.EnsureImage(ctx, name, corev1.PullIfNotPresent, nil)
	if errors.Is(err, runtime.ErrNotBuilt) {
		if err := r.fetch(ctx, name); err != nil {
			return "", err
		}
		id, err = r.cfg.Runtime.EnsureImage(ctx, name, corev1.PullIfNotPresent, nil)
	}
	if err == nil && !r.isListed(name) {
		_ = r.ListImages(ctx) // the agent lists them again after the engine's event
	}
	return id, err
}

// fetch tries once to copy an image from the peers that the leader names.
func (r *Runner) fetch(ctx context.Context, name string) error {
	r.mu.Lock()
	earlier, hasFailed := r.failures[name]
	r.mu.Unlock()
	if hasFailed && time.Since(earlier.last) < copyRetryDelay {
		return earlier.explain(name)
	}
	sources, err := r.cfg.Servers.ImageSources(ctx, nodeproto.ImageRequest{Node: r.cfg.Node, Image: name})
	switch {
	case apierrors.IsForbidden(err):
	case err != nil && ctx.Err() == nil:
		return &runtime.WaitError{Message: "waiting for a server to say which node has the image"}
	case sources.Building:
		r.recordCopy(name, nil)
		return &runtime.WaitError{Message: cmp.Or(sources.Unavailable, "the image is being built")}
	case err == nil:
		err = r.copyFromAny(ctx, name, sources)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if failure := r.recordCopy(name, err); err != nil {
		return failure.explain(name)
	}
	return nil
}

// recordCopy records the outcome of a copy. It returns the series of failures, if err is not nil.
func (r *Runner) recordCopy(name string, err error) copyFailure {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(r.failures, func(_ string, f copyFailure) bool { return now.Sub(f.last) > failureMemory })
	if err == nil {
		delete(r.failures, name)
		return copyFailure{}
	}
	r.failures[name] = copyFailure{first: cmp.Or(r.failures[name].first, now), last: now, err: err}
	return r.failures[name]
}

func (f copyFailure) explain(name string) error {
	if f.last.Sub(f.first) < copyPatience {
		return &runtime.WaitError{Message: "waiting for the image: " + f.err.Error()}
	}
	return &runtime.ImageError{Image: name, Err: f.err}
}

func (r *Runner) copyFromAny(ctx context.Context, name string, sources nodeproto.ImageSources) error {
	var problems []string
	for _, peer := range sources.Peers {
		start := time.Now()
		t := &transfer{Runner: r, image: name, peer: peer}
		err := t.run(ctx, sources.Digest)
		if err == nil {
			r.addImage(name, sources.Digest)
			r.cfg.Log.Info("built image copied", "image", name, "from", peer.Node,
				"bytes", t.received.Load(), "took", time.Since(start).Round(time.Millisecond))
			return nil
		}
		problems = append(problems, fmt.Sprintf("copy it from node %s: %v", peer.Node, err))
	}
	return errors.New(cmp.Or(strings.Join(problems, "; "), sources.Unavailable, "no node has it"))
}

// transfer is the copy of an image from one peer.
type transfer struct {
	*Runner
	image    string
	peer     nodeproto.ImagePeer
	received atomic.Int64 // bytes
	reading  atomic.Bool  // this node is waiting for the peer, and not for its own engine
}

func (t *transfer) run(ctx context.Context, digest string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var lastCount int64
	lastProgress := time.Now()
	defer wakeup.Every(ctx, stallCheckInterval, func() {
		count := t.received.Load()
		switch {
		case count != lastCount || !t.reading.Load():
			lastCount, lastProgress = count, time.Now()
		case time.Since(lastProgress) >= stallTimeout || t.isPeerGone(ctx):
			cancel(errors.New("it has stopped sending"))
		}
	})()
	layers, err := t.layers(ctx)
	if err == nil {
		source := runtime.ImageSource{Name: t.image, Digest: digest, Layers: layers}
		source.Open = func(ctx context.Context, skip int) (io.ReadCloser, error) {
			return t.get(ctx, archiveResource, url.Values{"skip": {strconv.Itoa(skip)}})
		}
		err = t.cfg.Runtime.ImportImage(ctx, source)
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// isPeerGone reports whether the leader no longer names the peer as a source.
func (t *transfer) isPeerGone(ctx context.Context) bool {
	sources, err := t.cfg.Servers.ImageSources(ctx, nodeproto.ImageRequest{Node: t.cfg.Node, Image: t.image})
	return err == nil && !slices.Contains(sources.Peers, t.peer)
}

func (t *transfer) layers(ctx context.Context) (layers []string, _ error) {
	body, err := t.get(ctx, layersResource, url.Values{})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	if err := json.NewDecoder(io.LimitReader(body, maxLayersSize)).Decode(&layers); err != nil {
		return nil, fmt.Errorf("read the list of layers: %w", err)
	}
	return layers, nil
}

// get requests something about the image from the peer, on a connection of its own.
func (t *transfer) get(ctx context.Context, resource string, query url.Values) (io.ReadCloser, error) {
	query.Set("image", t.image)
	address := url.URL{Scheme: "https", Host: t.peer.Address, Path: PathImages + resource, RawQuery: query.Encode()}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true, DisableCompression: true}
	transport.DialTLSContext = func(context.Context, string, string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout) // the transport's own context outlives the request
		defer cancel()
		return t.cfg.DialPeer(ctx, t.peer.Node, t.peer.Address)
	}
	t.reading.Store(true)
	defer t.reading.Store(false)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("connect to its agent at %s: %w", t.peer.Address, err)
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		message, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorSize)) // the status is enough
		return nil, fmt.Errorf("%s (%s)", strings.TrimSpace(string(message)), resp.Status)
	}
	return watchedBody{ReadCloser: resp.Body, transfer: t}, nil
}

// watchedBody records the progress of a transfer.
type watchedBody struct {
	io.ReadCloser
	transfer *transfer
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.transfer.reading.Store(true)
	defer b.transfer.reading.Store(false)
	n, err := b.ReadCloser.Read(p)
	b.transfer.received.Add(int64(n))
	return n, err
}
