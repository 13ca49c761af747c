package oidc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// fetchTimeout is the combined timeout for discovery and fetching the keys.
	fetchTimeout = 5 * time.Second
	// minFetchInterval is the delay after each fetch, so that tokens with made-up key IDs cannot flood the issuer.
	minFetchInterval = time.Second
	// failureCooldown is how long tokens with unknown keys are rejected without waiting, after a fetch has failed.
	failureCooldown = 10 * time.Second
	// refreshAfter is the age at which keys in use are fetched again, so that a withdrawn key stops working.
	refreshAfter = 5 * time.Minute
	// maxKeyAge is the age at which cached keys expire. Tokens keep working for at most this long while the issuer is
	// down, and a withdrawn key works for at most this long.
	maxKeyAge = time.Hour
	// maxLoggedErrorLength limits a logged error, which may quote the issuer's whole response.
	maxLoggedErrorLength = 500
)

// keySet holds public keys of the issuer.
type keySet []jose.JSONWebKey

// VerifySignature implements go-oidc's KeySet.
func (keys keySet) VerifySignature(_ context.Context, token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if payload, err := signed.Verify(key); err == nil {
			return payload, nil
		}
	}
	return nil, errors.New("not signed by any of the issuer's keys")
}

// withID returns the keys with that ID. If id is "", it returns all of them.
func (keys keySet) withID(id string) keySet {
	return slices.DeleteFunc(slices.Clone(keys), func(key jose.JSONWebKey) bool { return id != "" && key.KeyID != id })
}

// keyCache keeps the issuer's keys. It replaces go-oidc's RemoteKeySet, which has two drawbacks. RemoteKeySet contacts
// the issuer for every bad token, and it keeps a withdrawn key for as long as tokens match any cached key.
type keyCache struct {
	fetch func(ctx context.Context) (keySet, error)
	log   *slog.Logger
	wake  chan struct{} // capacity 1: asks run for a fetch

	mu        sync.Mutex
	keys      keySet
	fetchedAt time.Time     // when keys were fetched
	err       error         // error of the last fetch; nil if it succeeded
	failedAt  time.Time     // when a fetch last failed
	next      chan struct{} // closed when the next fetch finishes
}

func newKeyCache(fetch func(context.Context) (keySet, error), log *slog.Logger) *keyCache {
	return &keyCache{
		fetch: fetch,
		log:   log,
		wake:  make(chan struct{}, 1),
		next:  make(chan struct{}),
	}
}

// matching returns the keys with the given ID, if any. It waits for a fetch only if no such key is cached.
func (c *keyCache) matching(ctx context.Context, id string) (keySet, error) {
	keys, next, err := c.cached(id)
	if len(keys) > 0 || err != nil {
		return keys, err
	}
	select {
	case <-next:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return nil, c.err
	}
	return c.keys.withID(id), nil
}

// cached returns the usable keys with that ID, and asks for a fetch if one is due. If there are no such keys, it
// returns either a channel to wait on, or the error of a recent fetch.
func (c *keyCache) cached(id string) (keys keySet, next <-chan struct{}, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	age := time.Since(c.fetchedAt)
	if age < maxKeyAge {
		keys = c.keys.withID(id)
	}
	failing := c.err != nil && time.Since(c.failedAt) < failureCooldown
	switch {
	case len(keys) > 0 && (age < refreshAfter || failing):
		return keys, nil, nil
	case failing:
		return nil, nil, c.err
	}
	wakeup.Send(c.wake)
	return keys, c.next, nil
}

// run fetches the keys whenever it is asked to, until ctx is done.
func (c *keyCache) run(ctx context.Context) error {
	for {
		select {
		case <-c.wake:
			c.refresh(ctx)
		case <-ctx.Done():
			return nil
		}
		backoff.Sleep(ctx, minFetchInterval)
	}
}

// refresh fetches the keys once. Callers that arrive during a fetch wait for the next one, because their key may be
// newer.
func (c *keyCache) refresh(ctx context.Context) {
	c.mu.Lock()
	done := c.next
	c.next = make(chan struct{})
	c.mu.Unlock()
	defer close(done)

	fetchCtx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	keys, err := c.fetch(fetchCtx)
	if err != nil && ctx.Err() == nil {
		truncated := fmt.Sprintf("%.*s", maxLoggedErrorLength, err)
		c.log.Warn("cannot fetch the keys of the OIDC issuer", "err", truncated)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err = err; err != nil {
		c.failedAt = time.Now()
		return
	}
	c.keys, c.fetchedAt = keys, time.Now()
}

// discovery is the part of the issuer's discovery document that this package uses.
type discovery struct {
	KeysURL     string   `json:"jwks_uri"`
	AuthURL     string   `json:"authorization_endpoint"`
	TokenURL    string   `json:"token_endpoint"`
	Scopes      []string `json:"scopes_supported"`
	AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
}

// fetchKeys updates a.discovered, and returns the issuer's keys that can verify a signature.
func (a *Authenticator) fetchKeys(ctx context.Context) (keySet, error) {
	provider, err := gooidc.NewProvider(gooidc.ClientContext(ctx, a.client), a.cfg.Issuer)
	if err != nil {
		return nil, fmt.Errorf("discover %s: %w", a.cfg.Issuer, err)
	}
	var discovered discovery
	if err := provider.Claims(&discovered); err != nil {
		return nil, fmt.Errorf("discover %s: %w", a.cfg.Issuer, err)
	}
	a.discovered.Store(&discovered)
	keys, err := readKeys(ctx, a.client, discovered.KeysURL)
	if err != nil {
		return nil, fmt.Errorf("read the keys at %q: %w", discovered.KeysURL, err)
	}
	return keys, nil
}

func readKeys(ctx context.Context, client *http.Client, url string) (keySet, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Cache-Control", "no-cache")
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	var published struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&published); err != nil {
		return nil, err
	}
	var keys keySet
	for _, raw := range published.Keys {
		var key jose.JSONWebKey
		// A key of an unknown type must not make the others unusable.
		if key.UnmarshalJSON(raw) == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	return keys, nil
}
