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

	"github.com/mainstay-cluster/mainstay/test/e2e/chaos/history"
)

// clients holds all clients that use the cluster while faults are injected. Each records what it sees.
type clients struct {
	readers  []*reader
	watchers []*watcher
	wg       sync.WaitGroup
}

// clientStream is the base of the clients' random number streams, which are separate from those of faults and pushes.
const clientStream = 1 << 33

// startClients starts two readers for each server, two watchers for each kind, and the clients that probe, write and
// create tokens. They stop when ctx is done.
func (c *cluster) startClients(ctx context.Context, seed uint64) *clients {
	stream := uint64(clientStream)
	rng := func() *rand.Rand {
		stream++
		return rand.New(rand.NewPCG(seed, stream))
	}
	var all clients
	for _, s := range c.servers {
		for i := range 2 {
			r := &reader{client: c.newClient(fmt.Sprintf("reader %d of %s", i+1, s.name)), server: s, rng: rng()}
			all.readers = append(all.readers, r)
			all.wg.Go(func() { r.run(ctx) })
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(watchedPaths)) {
		for i := range 2 {
			w := &watcher{client: c.newClient(fmt.Sprintf("watcher %d of %s", i+1, kind)), kind: kind, rng: rng()}
			all.watchers = append(all.watchers, w)
			all.wg.Go(func() { w.run(ctx) })
		}
	}
	writeRNG, tokenRNG := rng(), rng()
	all.wg.Go(func() { c.probe(ctx) })
	all.wg.Go(func() { c.tryWrites(ctx, writeRNG) })
	all.wg.Go(func() { c.createTokens(ctx, tokenRNG) })
	all.wg.Go(func() { c.history.Slowness = measureSlowdown(ctx) })
	return &all
}

// record adds an entry to one of the history's lists.
func record[T any](c *cluster, list *[]T, entry T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*list = append(*list, entry)
}

func (c *cluster) randomServer(rng *rand.Rand) *server { return c.servers[rng.IntN(len(c.servers))] }

// wait waits until all clients have stopped, and adds what the watchers saw to the history.
func (cs *clients) wait(c *cluster) {
	cs.wg.Wait()
	c.history.Until = c.now()
	for _, w := range cs.watchers {
		seen := history.Watch{Client: w.name, Kind: w.kind, Segments: w.segments}
		c.history.Watches = append(c.history.Watches, seen)
	}
}

// maxTokenGap is the longest pause between two token creations.
const maxTokenGap = 3 * time.Second

// createTokens creates tokens on random servers until ctx is done. Acknowledged tokens must never be lost.
func (c *cluster) createTokens(ctx context.Context, rng *rand.Rand) {
	for sleep(ctx, randomDuration(rng, maxTokenGap)) {
		requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		token, err := c.randomServer(rng).command(requestCtx, "token", "create", "--role", "agent")
		cancel()
		if err != nil {
			continue // not acknowledged, so the token may or may not exist
		}
		record(c, &c.history.Tokens, history.Token{ID: strings.Split(token, ".")[2], At: c.now()})
	}
}

// recordFinalState records the state of each server. Call it when all writes have finished.
func (c *cluster) recordFinalState() error {
	for _, s := range c.servers {
		// A busy machine can cause an election even without faults, and reads fail meanwhile.
		read := func() error { return c.recordFinalStateOf(s) }
		if err := wait(deadline(), "server "+s.name+" reports its final state", read); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) recordFinalStateOf(s *server) error {
	read := history.Read{Parts: map[string]int{}}
	r := reader{client: c.observer, server: s}
	// Tokens are listed from the server's own copy of the store. A linearizable read first makes sure that this copy
	// has every acknowledged write.
	if err := r.listLinearizable(context.Background(), &history.Read{Parts: map[string]int{}}); err != nil {
		return err
	}
	if err := r.listLocal(context.Background(), &read); err != nil {
		return err
	}
	listed, err := s.command(context.Background(), "token", "list")
	if err != nil {
		return err
	}
	state := history.Server{Name: s.name, Parts: read.Parts}
	for line := range strings.Lines(listed) {
		state.Tokens = append(state.Tokens, strings.Fields(line)[0])
	}
	c.history.Final = append(c.history.Final, state)
	return nil
}

// checkHistory checks the history, and saves it if a promise was broken or the test has already failed.
func (c *cluster) checkHistory() error {
	err := c.history.Check()
	if err == nil && !c.t.Failed() {
		return nil
	}
	c.check(c.history.Save(filepath.Join(c.dir, "history.json")))
	c.check(c.history.Visualize(filepath.Join(c.dir, "linearizability.html")))
	return err
}

// report logs the faults and what clients saw.
func (c *cluster) report(all *clients) {
	failed := 0
	watches := 0
	lists := 0
	for _, r := range all.readers {
		failed += r.failed
	}
	for _, w := range all.watchers {
		watches += w.watches
		lists += len(w.segments)
	}
	for _, line := range c.faultLog {
		c.t.Log(line)
	}
	h := &c.history
	c.t.Logf("faults: %v", c.counts)
	c.t.Logf("recorded in %s: %v", (h.Until - h.From).Round(time.Second), h.RecordCounts())
	c.t.Logf("longest time without a response: %s", h.LongestOutage().Round(time.Millisecond))
	c.t.Logf("longest time from a push until the commit was active: %s", h.LongestActivation().Round(time.Millisecond))
	c.t.Logf("slowdown caused by other work on the machine: %.1fx", h.Slowness)
	c.t.Logf("%d commits pushed, %d watches opened, %d lists", len(h.Pushes), watches, lists)
	c.t.Logf("%d reads and %d node requests failed", failed, c.nodes.failed.Load())
}
