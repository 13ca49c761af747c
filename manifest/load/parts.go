package load

import (
	"bytes"
	"context"
	"runtime"
	"slices"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/plain"
)

// decodeContent decodes a file. In a large file, it decodes only the documents that are not cached. The result must not
// be used if ctx is done.
func (l *Loader) decodeContent(ctx context.Context, name string, data []byte) *decode.Manifest {
	documents, isLarge := plain.SplitLarge(name, data)
	if !isLarge {
		return decodeFile(ctx, name, data)
	}
	parts := make([]decode.Chunk, len(documents))
	inParallel(len(documents), runtime.GOMAXPROCS(0), func(i int) {
		if d := documents[i]; ctx.Err() == nil {
			parts[i] = decode.Chunk{Manifest: l.decodePart(ctx, name, d.Text), LinesBefore: d.LinesBefore}
		}
	})
	if ctx.Err() != nil {
		return nil
	}
	m := &decode.Manifest{Chunks: parts, Output: source.Output{Size: len(data)}}
	if slices.ContainsFunc(parts, needsWholeFile) {
		m = decodeFile(ctx, name, data)
	}
	for _, p := range parts {
		m.AliasBytes += p.AliasBytes
	}
	return m
}

// needsWholeFile reports whether a part has a problem, whose message may depend on other documents, or is encrypted.
func needsWholeFile(p decode.Chunk) bool {
	return len(p.Problems) > 0 || !p.Unparsed.IsEmpty() || len(p.Encrypted) > 0
}

// decodePart returns the manifest of a part of a large file. It decodes the part only on a cache miss.
func (l *Loader) decodePart(ctx context.Context, name string, text []byte) *decode.Manifest {
	// The prefix distinguishes a part from a file with the same text: a large file's manifest consists of parts.
	id := plain.CacheKey(name, "part "+filetree.ContentID(text))
	m := l.cache.get(id)
	if m != nil {
		_ = chargeAliases(ctx, m.AliasBytes) // the caller checks ctx
		return m
	}
	m = decodeFile(ctx, name, bytes.Clone(text)) // cloned so that the cache does not keep the whole file in memory
	if ctx.Err() == nil {
		l.cache.put(id, m)
	}
	return m
}
