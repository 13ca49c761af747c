package gitsync

import (
	"context"
	"log/slog"
	"time"

	"github.com/mainstay-cluster/mainstay/state"
)

// WithHistoryTimeout returns c with another time limit for finding the commits that last changed files.
func (c Config) WithHistoryTimeout(d time.Duration) Config {
	c.historyTimeout = d
	return c
}

// WarmOnce does what WarmCache does for the current head, and returns.
func WarmOnce(ctx context.Context, c Config, store *state.Store) error {
	f, err := newFollower(c, store, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer f.repository.Close()
	f.warmHead(ctx)
	return nil
}

// WithCacheLimit returns a Config whose cache holds fewer bytes.
func (c Config) WithCacheLimit(bytes int64) Config {
	c.cacheLimit = bytes
	return c
}

// FetchOnce brings the head of the branch into the cache.
func FetchOnce(ctx context.Context, c Config) error {
	source, err := openRepository(c)
	if err != nil {
		return err
	}
	defer source.Close()
	tip, err := source.head(ctx, c.Branch)
	if err == nil {
		_, err = source.objects(ctx, tip, useCache)
	}
	return err
}
