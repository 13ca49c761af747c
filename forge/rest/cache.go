package rest

import (
	"crypto/sha256"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// maxCacheBytes fits the lists of some hundred pull requests on GitHub.
	maxCacheBytes = 16 << 20
	// cacheExpiry is longer than the longest interval between two polls.
	cacheExpiry = 90 * time.Minute
	// entryOverhead is roughly what an entry takes besides its content, in bytes.
	entryOverhead = 512
)

// cache has the last response to each GET that had an ETag. The zero value is ready.
type cache struct {
	mu      sync.Mutex
	entries map[cacheKey]*cacheEntry
}

// cacheKey identifies a URL and a token, since another token may see something else.
type cacheKey [sha256.Size]byte

func keyOf(r Request) cacheKey { return sha256.Sum256([]byte(r.URL + "\n" + r.Authorization)) }

type cacheEntry struct {
	etag    string
	link    []string // the header that announces further pages
	content []byte
	usedAt  time.Time // guarded by cache.mu
}

// get returns the last response to a request, or nil.
func (c *cache) get(r Request) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entries[keyOf(r)]
	if entry == nil || r.Method != http.MethodGet {
		return nil
	}
	entry.usedAt = time.Now()
	return entry
}

// put keeps a response. It drops the entries that have expired, and then those that have gone unused for longest.
func (c *cache) put(r Request, resp *http.Response, content []byte) {
	etag := resp.Header.Get("ETag")
	isCacheable := r.Method == http.MethodGet && resp.StatusCode == http.StatusOK && etag != ""
	if !isCacheable || isFullLastPage(r, resp, content) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[cacheKey]*cacheEntry{}
	}
	c.entries[keyOf(r)] = &cacheEntry{etag, resp.Header["Link"], slices.Clone(content), time.Now()}
	latestFirst := func(a, b cacheKey) int { return c.entries[b].usedAt.Compare(c.entries[a].usedAt) }
	size := 0
	for _, key := range slices.SortedFunc(maps.Keys(c.entries), latestFirst) {
		size += len(c.entries[key].content) + entryOverhead
		if size > maxCacheBytes || time.Since(c.entries[key].usedAt) > cacheExpiry {
			delete(c.entries, key)
		}
	}
}

// isFullLastPage reports whether a list could get another page while this one, and so its ETag, stays the same.
func isFullLastPage(r Request, resp *http.Response, content []byte) bool {
	address, err := url.Parse(r.URL)
	if err != nil || HasNextPage(resp.Header) {
		return false
	}
	var items []struct{}
	return json.Unmarshal(content, &items) == nil && strconv.Itoa(len(items)) == address.Query().Get("per_page")
}
