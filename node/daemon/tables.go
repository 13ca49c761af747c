package daemon

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/network/nft"
	"github.com/mainstay-cluster/mainstay/node/network/policy"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// repairRetryDelay is the delay after a failed repair. It prevents a busy loop: a repair's own deletions may
	// trigger the next repair.
	repairRetryDelay = time.Second
	// repairTimeout bounds one repair. Repairing the Pod network includes asking the engine for the host ports.
	repairTimeout = time.Minute
)

// table is one of the cluster's nftables tables, other than the NetworkPolicy table.
type table struct {
	name    string        // a table that replaces this one has the suffix "-2"
	damaged wakeup.Signal // tells the table's owner to check it
}

func newTable(name string) table { return table{name: name, damaged: wakeup.New()} }

// tableGuard triggers a check of the cluster's nftables tables as soon as the kernel reports a deletion in them, as
// after `systemctl reload nftables`. It repairs the policies first, so that traffic is never restored before its
// restrictions are. The kernel does not report which process made a deletion, so the agent's own changes cause checks,
// too.
type tableGuard struct {
	policies   *policy.Enforcer
	pods       table
	repairPods func(context.Context) error
	others     []table // checked by subscribers; see routing.Subscriber.Drifted
	log        *slog.Logger

	mu      sync.Mutex
	suspect map[table]bool // guarded by mu
}

// run guards the tables until ctx is done. If it cannot watch nftables events, only the periodic checks remain.
func (g *tableGuard) run(ctx context.Context) error {
	watcher, err := nft.Watch()
	if err == nil {
		err = g.watch(ctx, watcher)
	}
	if err != nil {
		g.log.Warn("cannot watch nftables: deleted rules are restored only after a few seconds", "err", err)
	}
	return nil
}

func (g *tableGuard) watch(ctx context.Context, watcher *nft.Watcher) error {
	wake := wakeup.New()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		return watcher.Run(ctx, func(d nft.Deletion) {
			if g.record(d) {
				wake.Send()
			}
		})
	})
	group.Go(func() error { return g.repairOnSignal(ctx, wake, g.repairPolicies) })
	group.Go(func() error { return g.repairOnSignal(ctx, g.pods.damaged, g.repairPods) })
	return group.Wait()
}

// record marks the tables that a deletion affects, and reports whether any of them belongs to the cluster. Deleted set
// elements matter only in the policy table. In the other tables, elements change with every endpoint, and losing one
// allows no extra traffic.
func (g *tableGuard) record(d nft.Deletion) bool {
	name := strings.TrimSuffix(d.Table, "-2")
	affected := name == "" || strings.HasPrefix(name, g.policies.Name())
	if d.ElementsOnly {
		return affected
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range append([]table{g.pods}, g.others...) {
		if name == "" || name == t.name {
			if g.suspect == nil {
				g.suspect = map[table]bool{}
			}
			g.suspect[t] = true
			affected = true
		}
	}
	return affected
}

// repairPolicies repairs the policy table. It then triggers a check of the other tables that were marked as suspect
// before the repair began.
func (g *tableGuard) repairPolicies(ctx context.Context) error {
	g.mu.Lock()
	suspect := g.suspect
	g.suspect = nil
	g.mu.Unlock()
	err := g.policies.Repair(ctx)
	for t := range suspect {
		t.damaged.Send()
	}
	return err
}

// repairOnSignal calls repair after each signal, until ctx is done.
func (g *tableGuard) repairOnSignal(
	ctx context.Context, signals wakeup.Signal, repair func(context.Context) error,
) error {
	for signals.Wait(ctx) {
		repairCtx, cancel := context.WithTimeout(ctx, repairTimeout)
		err := repair(repairCtx)
		cancel()
		if err == nil || errors.Is(err, runtime.ErrNotConfigured) {
			continue
		}
		g.log.Debug("cannot repair an nftables table", "err", err) // the periodic checks report it
		backoff.Sleep(ctx, repairRetryDelay)
	}
	return nil
}
