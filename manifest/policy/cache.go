package policy

import (
	"crypto/sha256"
	"encoding/binary"
	"sync"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// Cache stores the results of admission policies by a digest of their inputs, in two generations. The zero value is
// ready to use. It is safe for concurrent use.
type Cache struct {
	mu         sync.Mutex
	young, old map[digest][]Violation // guarded by mu
	size       int                    // the entries and notes in young; guarded by mu
}

// maxCacheSize leaves room for the largest tree, with a few notes for each object.
const maxCacheSize = 4 * limits.Objects

func (c *Cache) get(key digest) ([]Violation, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if remarks, ok := c.young[key]; ok {
		return remarks, true
	}
	remarks, ok := c.old[key]
	if ok {
		c.add(key, remarks)
	}
	return remarks, ok
}

func (c *Cache) put(key digest, remarks []Violation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(key, remarks)
}

// add stores a result. The caller must hold mu.
func (c *Cache) add(key digest, remarks []Violation) {
	if c.young == nil || c.size > maxCacheSize {
		c.old, c.young = c.young, map[digest][]Violation{}
		c.size = 0
	}
	c.young[key] = remarks
	c.size += 1 + len(remarks)
}

// cached returns the result of compute, or nothing once the run has stopped. A result that stops the run is not cached,
// because the limits are cumulative over the life of the process.
func (r *run) cached(key digest, compute func() []Violation) []Violation {
	if r.stopped {
		return nil
	}
	remarks, ok := r.Cache.get(key)
	if !ok {
		remarks = compute()
		if !r.stopped {
			r.Cache.put(key, remarks)
		}
	}
	return remarks
}

type digest [sha256.Size]byte

func digestOf(parts ...[]byte) (sum digest) {
	h := sha256.New()
	for _, part := range parts {
		h.Write(binary.AppendUvarint(nil, uint64(len(part))))
		h.Write(part)
	}
	h.Sum(sum[:0])
	return sum
}

// contentOf returns bytes that change whenever policies would see a different object. They depend on no secret value,
// so the time that a check takes cannot confirm a guess.
func contentOf(d decode.Located) []byte {
	if len(d.Encrypted) > 0 || d.Kind.Redact != nil {
		s := visible(d)
		return append(mustJSON(s.Object), mustJSON(s.hidden)...)
	}
	o := decode.Object{Declaration: d.Declaration}
	_, _, declared := o.Stored() // for a custom object, it includes the schema's defaults
	return declared
}
