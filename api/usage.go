package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/node/usage"
)

const (
	// usagePath is where a follower sends the leader the reports that it has received from agents.
	usagePath = ServerPrefix + "usage"
	// relayEvery is how long a follower collects reports before it sends them.
	relayEvery = time.Second
	// relayBatch keeps a request below maxNodeBody: a report on 110 Pods takes about 20 KiB.
	relayBatch = 500
)

// relay holds the reports that a follower has not sent to the leader yet. The zero value is ready to use.
type relay struct {
	mu     sync.Mutex
	unsent map[string]*usage.Report // by node; guarded by mu
}

func (r *relay) add(report *usage.Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unsent == nil {
		r.unsent = map[string]*usage.Report{}
	}
	r.unsent[report.Node] = report
}

func (r *relay) take() []*usage.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := slices.Collect(maps.Values(r.unsent))
	r.unsent = nil
	return taken
}

// nodeUsage accepts an agent's report. Reports never enter the log: they are obsolete within seconds.
func (a *API) nodeUsage(w http.ResponseWriter, r *http.Request, id Identity) error {
	if a.Usage == nil {
		return notFound(r.URL.Path)
	}
	return answer(w, r, func(ctx context.Context, report usage.Report) (any, error) {
		if err := checkOwnNode(id, report.Node); err != nil {
			return nil, err
		}
		if _, err := knownNode(a.Store.View(), report.Node); err != nil {
			return nil, err
		}
		if leader, err := a.leader(ctx); leader == "" && err == nil {
			a.putUsage(&report)
		} else {
			a.relay.add(&report)
		}
		return nil, nil
	})
}

// leader is Config.Leader with its default.
func (a *API) leader(ctx context.Context) (address string, err error) {
	if a.Leader == nil {
		return "", nil
	}
	return a.Leader(ctx)
}

// relayedUsage accepts the reports that a follower has collected.
func (a *API) relayedUsage(w http.ResponseWriter, r *http.Request) error {
	r.Body = http.MaxBytesReader(w, r.Body, maxNodeBody)
	return answer(w, r, func(_ context.Context, reports []usage.Report) (any, error) {
		for _, report := range reports {
			a.putUsage(&report)
		}
		return nil, nil
	})
}

// runUsage sends collected reports to the leader and frees stale ones, until ctx ends.
func (a *API) runUsage(ctx context.Context) error {
	if a.Usage == nil {
		return nil
	}
	send := time.NewTicker(relayEvery)
	defer send.Stop()
	prune := time.NewTicker(usage.Fresh)
	defer prune.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-prune.C:
			a.Usage.Prune()
			a.cpu.prune(a.Usage)
		case <-send.C:
			if err := a.relayUsage(ctx, a.relay.take()); err != nil {
				a.Log.Debug("usage reports dropped", "err", err)
			}
		}
	}
}

// relayUsage sends reports to the leader. It does not retry, because newer reports follow soon.
func (a *API) relayUsage(ctx context.Context, reports []*usage.Report) error {
	if len(reports) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	leader, err := a.leader(ctx)
	if err != nil {
		return err
	}
	if leader == "" { // this server was elected meanwhile
		for _, report := range reports {
			a.putUsage(report)
		}
		return nil
	}
	for batch := range slices.Chunk(reports, relayBatch) {
		if err := a.postUsage(ctx, leader, batch); err != nil {
			return fmt.Errorf("send to the leader at %s: %w", leader, err)
		}
	}
	return nil
}

func (a *API) postUsage(ctx context.Context, leader string, batch []*usage.Report) error {
	body, err := json.Marshal(batch)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+leader+usagePath, bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := a.Peers.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		return fmt.Errorf("it answers %s", resp.Status)
	}
	return nil
}
