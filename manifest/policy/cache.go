package policy

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/mainstay-cluster/mainstay/manifest/cache"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// Cache stores the results of admission policies by a digest of their inputs.
type Cache = cache.Map[digest, []Violation]

// maxCacheSize leaves room for the largest tree, with a few notes for each object.
const maxCacheSize = 4 * limits.Objects

// cached returns the result of compute, or nothing once the run has stopped. A result that stops the run is not cached,
// because the limits are cumulative over the life of the process.
func (r *run) cached(key digest, compute func() []Violation) []Violation {
	if r.stopped {
		return nil
	}
	remarks, ok := r.Cache.Get(key)
	if !ok {
		remarks = compute()
		if !r.stopped {
			r.Cache.Put(key, remarks, 1+len(remarks), maxCacheSize)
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
