package chaos

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/e2e/chaos/history"
)

// clients are all clients that use the cluster, and record what they see, while faults are injected.
type clients struct {
	readers  []*reader
	watchers []*watcher
	prober   *prober
	writer   *writer
	tokens   func(context.Context)
	slowness float64 // how many times slower the machine was, known after the end
	all      sync.WaitGroup
}

// clientStream keeps the random numbers of clients apart from those of faults and pushes.
const clientStream = 1 << 33

// newClients makes two readers for each server, two watchers for each kind, a prober, a writer and a client that
// creates tokens.
func (c *cluster) newClients(seed uint64) *clients {
	stream := uint64(clientStream)
	rng := func() *rand.Rand {
		stream++
		return rand.New(rand.NewPCG(seed, stream))
	}
	var all clients
	for _, s := range c.servers {
		for i := range 2 {
			name := fmt.Sprintf("reader %d of %s", i+1, s.name)
			all.readers = append(all.readers, &reader{
				client: c.newClient(name),
				server: s,
				rng:    rng(),
				record: c.record,
				now:    c.now,
			})
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(watchedPaths)) {
		for i := range 2 {
			name := fmt.Sprintf("watcher %d of %s", i+1, kind)
			all.watchers = append(all.watchers, &watcher{
				client:  c.newClient(name),
				kind:    kind,
				servers: c.servers,
				rng:     rng(),
				now:     c.now,
			})
		}
	}
	all.prober = &prober{client: c.newClient("prober"), servers: c.servers, now: c.now}
	all.writer = &writer{
		client:  c.newClient("writer"),
		servers: c.servers,
		rng:     rng(),
		now:     c.now,
	}
	tokenRNG := rng()
	all.tokens = func(ctx context.Context) { c.makeTokens(ctx, tokenRNG) }
	return &all
}

func (c *cluster) record(r history.Read) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history.Reads = append(c.history.Reads, r)
}

// begin starts all clients. They end with ctx.
func (a *clients) begin(ctx context.Context) {
	a.all.Go(func() { a.writer.run(ctx) })
	for _, r := range a.readers {
		a.all.Go(func() { r.run(ctx) })
	}
	for _, w := range a.watchers {
		a.all.Go(func() { w.run(ctx) })
	}
	a.all.Go(func() { a.prober.run(ctx) })
	a.all.Go(func() { a.tokens(ctx) })
	a.all.Go(func() { a.slowness = slowness(ctx) })
}

// end waits until all clients have ended, and adds what they saw to the history.
func (a *clients) end(c *cluster) {
	a.all.Wait()
	c.history.Until = c.now()
	c.history.Slowness = a.slowness
	c.history.Answers = a.prober.answers
	c.history.Writes = a.writer.answers
	for _, w := range a.watchers {
		seen := history.Watch{Client: w.name, Kind: w.kind, Segments: w.segments}
		c.history.Watches = append(c.history.Watches, seen)
	}
}

// maxTokenGap is the longest pause between two tokens.
const maxTokenGap = 3 * time.Second

// makeTokens creates tokens on random servers until ctx ends. The acknowledged ones must never be lost.
func (c *cluster) makeTokens(ctx context.Context, rng *rand.Rand) {
	for sleep(ctx, upTo(rng, maxTokenGap)) {
		s := c.servers[rng.IntN(len(c.servers))]
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		token, err := s.command(bounded, "token", "create", "--role", "agent", "--data-dir", s.data)
		cancel()
		if err != nil {
			continue // the token may exist or not, as it was not acknowledged
		}
		c.mu.Lock()
		c.history.Tokens = append(c.history.Tokens, history.Token{ID: strings.Split(token, ".")[2], At: c.now()})
		c.mu.Unlock()
	}
}

// final records the state of each server. Call it when all writes have ended.
func (c *cluster) final() error {
	for _, s := range c.servers {
		read := history.Read{Parts: map[string]int{}}
		r := reader{client: c.asker, server: s}
		// Tokens are listed from the server's own copy of the store. A linearizable read first makes sure that this
		// copy has every acknowledged write.
		if err := r.current(context.Background(), &history.Read{Parts: map[string]int{}}); err != nil {
			return err
		}
		if err := r.local(context.Background(), &read); err != nil {
			return err
		}
		listed, err := s.command(context.Background(), "token", "list", "--data-dir", s.data)
		if err != nil {
			return err
		}
		state := history.Server{Name: s.name, Parts: read.Parts}
		for line := range strings.Lines(listed) {
			state.Tokens = append(state.Tokens, strings.Fields(line)[0])
		}
		c.history.Final = append(c.history.Final, state)
	}
	return nil
}

// verdict judges the history. It saves the history if a promise was broken or the test has failed already.
func (c *cluster) verdict() error {
	err := c.history.Judge()
	if err == nil && !c.t.Failed() {
		return nil
	}
	c.check(c.history.Save(filepath.Join(c.dir, "history.json")))
	c.check(c.history.Draw(filepath.Join(c.dir, "linearizability.html")))
	return err
}

// report logs the faults and what clients saw.
func (c *cluster) report(a *clients) {
	failed := 0
	moves := 0
	lists := 0
	for _, r := range a.readers {
		failed += r.failed
	}
	for _, w := range a.watchers {
		moves += w.moves
		lists += len(w.segments)
	}
	for _, line := range c.done {
		c.t.Log(line)
	}
	h := &c.history
	c.t.Logf("faults: %v", c.counts)
	c.t.Logf("seen in %s: %v", (h.Until - h.From).Round(time.Second), h.Seen())
	c.t.Logf("longest time without an answer: %s", h.Silence().Round(time.Millisecond))
	c.t.Logf("longest time from a push until the commit was in force: %s", h.Wait().Round(time.Millisecond))
	c.t.Logf("other work on the machine made everything take %.1f times as long", a.slowness)
	c.t.Logf("%d commits pushed, %d watches after %d lists", len(h.Pushes), moves, lists)
	c.t.Logf("%d reads and %d requests of nodes failed", failed, c.nodes.failed.Load())
}
