package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// pullsAtOnce is low to leave bandwidth for Pods that are waiting for images right now.
	pullsAtOnce = 2
	// maxRemembered bounds how many images are remembered as pulled ahead. Servers ask again for forgotten ones.
	maxRemembered = 50
	// failuresShown bounds how many images the condition's message names.
	failuresShown = 3
)

// puller pulls images that servers want on the node before the Pods that need them arrive.
type puller struct {
	rt      runtime.Runtime
	log     *slog.Logger
	ledger  *ledger
	secrets func(image string) runtime.PullSecrets
	changed func() // called when the result of ahead has changed

	mu     sync.Mutex
	wanted []string         // images, as last requested by a server; guarded by mu
	pulls  map[string]*pull // by wanted image; guarded by mu
	pulled []string         // images on the node that are or were wanted, oldest first; guarded by mu
	busy   int              // how many pulls are running; guarded by mu
	wake   chan struct{}    // capacity 1: a token, not a queue
}

// pull is the state of one wanted image.
type pull struct {
	Cancel  context.CancelCauseFunc // nil unless it is being pulled
	Done    bool
	Problem problem // of the last try; cleared when one succeeds
}

func newPuller(t *tools) *puller {
	return &puller{
		rt:      t.rt,
		log:     t.log,
		ledger:  t.ledger,
		secrets: t.secretsAhead,
		changed: func() {},
		pulls:   map[string]*pull{},
		wake:    make(chan struct{}, 1),
	}
}

// want sets which images must be on the node. It cancels pulls that are no longer wanted.
func (p *puller) want(images []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Equal(p.wanted, images) {
		return
	}
	p.ledger.expect(slices.Concat(p.wanted, images))
	p.wanted = slices.Clone(images)
	maps.DeleteFunc(p.pulls, func(image string, one *pull) bool {
		unwanted := !slices.Contains(images, image)
		if unwanted && one.Cancel != nil {
			one.Cancel(errSuperseded)
		}
		return unwanted
	})
	for _, image := range images {
		if p.pulls[image] == nil {
			p.pulls[image] = &pull{}
		}
	}
	nudge(p.wake)
	p.changed()
}

// requested returns the images that a server last asked for.
func (p *puller) requested() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.wanted)
}

// run pulls until ctx ends.
func (p *puller) run(ctx context.Context) error {
	var pulls sync.WaitGroup
	defer pulls.Wait()
	for {
		var due <-chan time.Time
		if again := p.begin(ctx, &pulls); !again.IsZero() {
			due = time.After(time.Until(again))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-due:
		case <-p.wake:
		}
	}
}

// begin starts the pulls that may run now, and returns when to call it again: zero means once something has changed.
func (p *puller) begin(ctx context.Context, pulls *sync.WaitGroup) (again time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, image := range p.wanted {
		one := p.pulls[image]
		switch {
		case one.Done, one.Cancel != nil:
		case one.Problem.holds(time.Now()):
			again = earlier(again, one.Problem.Until)
		case p.busy < pullsAtOnce:
			p.busy++
			var pulling context.Context
			pulling, one.Cancel = context.WithCancelCause(ctx)
			pulls.Go(func() { p.pull(pulling, image, one) })
		}
	}
	return again
}

// pull tries once to make an image present.
func (p *puller) pull(ctx context.Context, image string, one *pull) {
	tooLong := fmt.Errorf("pulling image %q took longer than %s", image, pullTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, pullTimeout, tooLong)
	defer cancel()
	begun := time.Now()
	_, err := p.rt.EnsureImage(ctx, image, corev1.PullIfNotPresent, p.secrets(image))
	stopped := err != nil && cancelled(ctx, err) != nil
	p.mu.Lock()
	defer p.mu.Unlock()
	one.Cancel(nil)
	one.Cancel = nil
	p.busy--
	nudge(p.wake)
	if p.pulls[image] != one || stopped {
		return // it is no longer wanted
	}
	defer p.changed()
	if err != nil {
		one.fail(err, time.Now())
		p.log.Warn("cannot pull an image in advance",
			"image", image, "err", err, "again", one.Problem.Delay)
		return
	}
	one.Done = true
	one.Problem = problem{}
	p.remember(image)
	p.log.Info("image pulled in advance",
		"image", image, "took", time.Since(begun).Round(time.Millisecond))
}

// fail records a failed try, and delays the next one.
func (one *pull) fail(err error, now time.Time) {
	delay := double(one.Problem.Delay, firstBackoff, maxBackoff)
	one.Problem = problem{
		Reason:  reasonErrImagePull,
		Message: pullMessage(err),
		Since:   now,
		Delay:   delay,
		Until:   now.Add(delay),
	}
}

// remember makes image the newest of those pulled ahead. The caller holds mu.
func (p *puller) remember(image string) {
	p.forget(image)
	p.pulled = append(p.pulled, image)
	p.pulled = p.pulled[max(0, len(p.pulled)-maxRemembered):]
}

// forget drops image from those pulled ahead. The caller holds mu.
func (p *puller) forget(image string) {
	p.pulled = slices.DeleteFunc(p.pulled, func(known string) bool { return known == image })
}

// verify checks that the images pulled ahead are still on the node. Missing images that are still wanted are pulled
// again.
func (p *puller) verify(ctx context.Context) {
	p.mu.Lock()
	pulled := slices.Clone(p.pulled)
	p.mu.Unlock()
	for _, image := range pulled {
		_, err := p.rt.EnsureImage(ctx, image, corev1.PullNever, nil)
		if err == nil {
			continue
		}
		if !errors.Is(err, runtime.ErrImageNeverPull) {
			return // the engine does not answer, so nothing is known
		}
		p.mu.Lock()
		p.forget(image)
		if one := p.pulls[image]; one != nil {
			one.Done = false
		}
		p.mu.Unlock()
		nudge(p.wake)
	}
}

// ahead is what a node reports about images to pull ahead.
type ahead struct {
	Pulled   []string // images on the node, under the names that servers requested
	Failures string   // why others could not be pulled; "" if none has failed
}

// ahead returns what the node reports now.
func (p *puller) ahead() ahead {
	p.mu.Lock()
	defer p.mu.Unlock()
	var failures []string
	for _, image := range p.wanted {
		if message := p.pulls[image].Problem.Message; message != "" {
			failures = append(failures, "pull image "+image+": "+message)
		}
	}
	if more := len(failures) - failuresShown; more > 0 {
		failures = append(failures[:failuresShown], fmt.Sprintf("and %d more", more))
	}
	return ahead{Pulled: slices.Clone(p.pulled), Failures: strings.Join(failures, "; ")}
}
