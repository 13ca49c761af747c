package images

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// maxConcurrentPrePulls is low to leave bandwidth for Pods that are waiting for images right now.
	maxConcurrentPrePulls = 2
	// maxPrePulledImages bounds how many images are remembered as pre-pulled. Servers ask again for forgotten ones.
	maxPrePulledImages = 50
	// maxFailuresShown bounds how many images the condition's message names.
	maxFailuresShown = 3
)

// prePuller pulls images that servers want on the node before the Pods that need them arrive.
type prePuller struct {
	*hook.Node
	rt Runtime

	mu          sync.Mutex
	wanted      []string            // images, as last requested by a server; guarded by mu
	pulls       map[string]*prePull // by wanted image; guarded by mu
	pulled      []string            // images on the node that are or were wanted, oldest first; guarded by mu
	activePulls int                 // how many pulls are running; guarded by mu
	wake        wakeup.Signal
}

// prePull is the state of one wanted image.
type prePull struct {
	Cancel  context.CancelFunc // nil unless the image is being pulled
	Done    bool
	Failure pullFailure // last pull failure; cleared when a pull succeeds
}

type pullFailure struct {
	Message string // "" if the image is not at fault
	RetryAt time.Time
	Delay   time.Duration // grows with each failure
}

func newPrePuller(node *hook.Node, rt Runtime) *prePuller {
	return &prePuller{
		Node:  node,
		rt:    rt,
		pulls: map[string]*prePull{},
		wake:  wakeup.New(),
	}
}

// setWanted sets which images must be on the node. It cancels pulls that are no longer wanted.
func (p *prePuller) setWanted(images []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Equal(p.wanted, images) {
		return
	}
	p.Checkpoint.ProtectImages(slices.Concat(p.wanted, images))
	p.wanted = slices.Clone(images)
	maps.DeleteFunc(p.pulls, func(image string, pull *prePull) bool {
		unwanted := !slices.Contains(images, image)
		if unwanted && pull.Cancel != nil {
			pull.Cancel()
		}
		return unwanted
	})
	for _, image := range images {
		if p.pulls[image] == nil {
			p.pulls[image] = &prePull{}
		}
	}
	p.wake.Send()
	p.RefreshNode()
}

// requested returns the images that a server last asked for.
func (p *prePuller) requested() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.wanted)
}

// run pulls until ctx is done.
func (p *prePuller) run(ctx context.Context) error {
	var pulls sync.WaitGroup
	defer pulls.Wait()
	for {
		var due <-chan time.Time
		if retryAt := p.startPulls(ctx, &pulls); !retryAt.IsZero() {
			due = time.After(time.Until(retryAt))
		}
		if !p.wake.WaitOr(ctx, due) {
			return nil
		}
	}
}

// startPulls starts the pulls that may run now, and returns when to call it again. Zero means to wait for a change.
func (p *prePuller) startPulls(ctx context.Context, pulls *sync.WaitGroup) (retryAt time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, image := range p.wanted {
		pull := p.pulls[image]
		switch {
		case pull.Done, pull.Cancel != nil:
		case time.Now().Before(pull.Failure.RetryAt):
			if retryAt.IsZero() || pull.Failure.RetryAt.Before(retryAt) {
				retryAt = pull.Failure.RetryAt
			}
		case p.activePulls < maxConcurrentPrePulls:
			p.activePulls++
			var pullCtx context.Context
			pullCtx, pull.Cancel = context.WithCancel(ctx)
			pulls.Go(func() { p.pull(pullCtx, image, pull) })
		}
	}
	return retryAt
}

// pull tries once to pull an image, unless it is present.
func (p *prePuller) pull(ctx context.Context, image string, pull *prePull) {
	errTimeout := fmt.Errorf("pulling image %q took longer than %s", image, runtime.PullTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, runtime.PullTimeout, errTimeout)
	defer cancel()
	start := time.Now()
	_, err := p.EnsureImage(ctx, image, corev1.PullIfNotPresent, p.PullSecrets(image))
	cancelled := err != nil && (errors.Is(ctx.Err(), context.Canceled) || errors.Is(err, context.Canceled))
	p.mu.Lock()
	defer p.mu.Unlock()
	pull.Cancel()
	pull.Cancel = nil
	p.activePulls--
	p.wake.Send()
	if p.pulls[image] != pull || cancelled {
		return // the image is no longer wanted
	}
	if _, isAwaited := errors.AsType[*runtime.WaitError](err); isAwaited && pull.Failure.Message == "" {
		pull.recordFailure(err, time.Now())
		return // there is nothing to report
	}
	defer p.RefreshNode()
	if err != nil {
		pull.recordFailure(err, time.Now())
		p.Log.Warn("cannot pre-pull image",
			"image", image, "err", err, "again", pull.Failure.Delay)
		return
	}
	pull.Done = true
	pull.Failure = pullFailure{}
	p.remember(image)
	p.Log.Info("image pre-pulled",
		"image", image, "took", time.Since(start).Round(time.Millisecond))
}

// recordFailure records a failed pull, and delays the retry.
func (pull *prePull) recordFailure(err error, now time.Time) {
	failure, delays := pullFailure{}, runtime.RetryBackoff
	if _, isAwaited := errors.AsType[*runtime.WaitError](err); isAwaited {
		delays = runtime.WaitBackoff
	} else if !errors.Is(err, runtime.ErrUnresponsive) { // otherwise the image is not at fault
		failure, delays = pullFailure{Message: runtime.PullMessage(err)}, runtime.ContainerBackoff
	}
	failure.Delay = delays.Next(pull.Failure.Delay)
	failure.RetryAt = now.Add(failure.Delay)
	pull.Failure = failure
}

// remember makes image the newest of the pre-pulled images. The caller holds mu.
func (p *prePuller) remember(image string) {
	p.forget(image)
	p.pulled = append(p.pulled, image)
	p.pulled = p.pulled[max(0, len(p.pulled)-maxPrePulledImages):]
}

// forget drops image from the pre-pulled images. The caller holds mu.
func (p *prePuller) forget(image string) {
	p.pulled = slices.DeleteFunc(p.pulled, func(known string) bool { return known == image })
}

// verify checks that the pre-pulled images are still on the node. Missing images that are still wanted are pulled
// again.
func (p *prePuller) verify(ctx context.Context) {
	p.mu.Lock()
	pulled := slices.Clone(p.pulled)
	p.mu.Unlock()
	for _, image := range pulled {
		_, err := p.rt.EnsureImage(ctx, image, corev1.PullNever, nil)
		if err == nil {
			continue
		}
		if !errors.Is(err, runtime.ErrImageNeverPull) {
			return // the engine is not responding, so nothing is known
		}
		p.mu.Lock()
		p.forget(image)
		if pull := p.pulls[image]; pull != nil {
			pull.Done = false
		}
		p.mu.Unlock()
		p.wake.Send()
	}
}

// prePullStatus is what a node reports about pre-pulled images.
type prePullStatus struct {
	Pulled   []string // images on the node, under the names that servers requested
	Failed   []string // the images that could not be pulled
	Failures string   // why; "" if none has failed
}

// status returns what the node reports now.
func (p *prePuller) status() prePullStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	var failed, failures []string
	for _, image := range p.wanted {
		if message := p.pulls[image].Failure.Message; message != "" {
			failed = append(failed, image)
			failures = append(failures, "pull image "+image+": "+message)
		}
	}
	summary := display.ListSome(failures, maxFailuresShown, "; ")
	return prePullStatus{Pulled: slices.Clone(p.pulled), Failed: failed, Failures: summary}
}
