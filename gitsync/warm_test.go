package gitsync_test

import (
	"context"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// A new leader does not fetch the active commit, even if it has no cache yet: the host might hang.
func TestNewLeaderDoesNotFetchActiveCommit(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	first := work.put("a", "1")
	work.push("main")
	host := serveHTTP(t, bare)
	store := statetest.New(t)
	old := follow(t, store, remoteConfig(t, host.url(bare, "")))
	old.awaitActive(first)
	old.stop()
	lookups, before := host.lookUps.Load(), host.fetches.Load()
	c := follow(t, store, remoteConfig(t, host.url(bare, "")))
	eventually(t, "the new leader has polled twice", func() bool { return host.lookUps.Load() > lookups+1 })
	second := work.put("b", "1")
	work.push("main")
	c.awaitActive(second)
	if n := host.fetches.Load() - before; n != 1 {
		t.Errorf("the new leader fetched %d times for one new commit", n)
	}
}

// After WarmCache, a new leader neither fetches nor decodes the active commit. For the next commit, it decodes only the
// files that changed.
func TestWarmCacheAvoidsFetchAndDecode(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	first := work.put("a", "1")
	work.push("main")
	host := serveHTTP(t, bare)
	store := statetest.New(t)
	old := follow(t, store, remoteConfig(t, host.url(bare, "")))
	old.awaitActive(first)

	next := remoteConfig(t, host.url(bare, ""))
	next.Loader = &load.Loader{}
	ctx, cancel := context.WithCancel(t.Context())
	warm := make(chan error, 1)
	go func() { warm <- gitsync.WarmCache(ctx, next, store) }()
	eventually(t, "the next leader has the commit", func() bool { return next.Loader.Stats().Parsed > 0 })
	version, parsed := store.View().Version, next.Loader.Stats().Parsed
	old.stop()
	cancel()
	if err := <-warm; err != context.Canceled {
		t.Fatal(err)
	}
	before := host.fetches.Load()
	c := follow(t, store, next)
	lookups := host.lookUps.Load()
	eventually(t, "the new leader has polled twice", func() bool { return host.lookUps.Load() > lookups+1 })
	if n := host.fetches.Load() - before; n != 0 {
		t.Errorf("the new leader fetched %d times, want 0", n)
	}
	if n := next.Loader.Stats().Parsed - parsed; n != 0 {
		t.Errorf("the new leader decoded %d files, want 0", n)
	}
	if now := store.View().Version; now != version {
		t.Errorf("the new leader wrote %d versions, want 0", now-version)
	}
	second := work.put("b", "1")
	work.push("main")
	began := time.Now()
	c.awaitActive(second)
	t.Logf("active %v after the push", time.Since(began))
	if n := next.Loader.Stats().Parsed - parsed; n != 1 {
		t.Errorf("%d files were decoded for the next commit, want 1", n)
	}
}
