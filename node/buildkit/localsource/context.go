// Package localsource offers a build's context to BuildKit as a local source. BuildKit keeps its copy between builds,
// and asks only for the files whose size or time differs. So the agent keeps nothing but a list of the last context,
// and fetches only the changes. Start at Cache.Open.
package localsource

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// The limits of a Cache. An entry takes about 100 bytes.
const (
	maxListings = 50
	maxEntries  = 120_000
)

// Cache remembers what BuildKit has of each runtime.BuildConfig.Series. It does not outlive the agent, so BuildKit's
// copy is never trusted after a crash. The zero value is ready to use. It is safe for concurrent use.
type Cache struct {
	mu       sync.Mutex
	listings []listing // the most recent first; guarded by mu
}

// listing describes one of BuildKit's copies.
type listing struct {
	series  string
	digest  string
	key     string  // names the copy
	entries []entry // in the order of contexttar.Compare
}

// take removes the listing of a series, or returns a new one.
func (c *Cache) take(series string) listing {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, l := range c.listings {
		if l.series == series {
			c.listings = slices.Delete(c.listings, i, i+1)
			return l
		}
	}
	return listing{series: series, key: rand.Text()}
}

// Keep must be called only after a build has succeeded. A failure may have left BuildKit's copy half updated.
func (c *Cache) Keep(built *Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listings = slices.Insert(c.listings, 0, built.listing)
	total := 0
	for i, l := range c.listings {
		total += len(l.entries)
		if i == maxListings || total > maxEntries {
			c.listings = slices.Delete(c.listings, i, len(c.listings))
			return
		}
	}
}

// Context is the context of one build. Close it after use.
type Context struct {
	listing
	dockerfile entry
	fetch      func(since string) (*archive, error)

	mu    sync.Mutex
	spool *spool // guarded by mu
	err   error  // of a fetch during the build; guarded by mu
}

// Open fetches a context into a temporary file in dir. ctx must last until Close.
func (c *Cache) Open(ctx context.Context, config *runtime.BuildConfig, dir string) (*Context, error) {
	_ = os.MkdirAll(dir, 0o700) // CreateTemp reports the error
	file, err := os.CreateTemp(dir, "context-")
	if err != nil {
		return nil, fmt.Errorf("store the build's context: %w", err)
	}
	_ = os.Remove(file.Name()) // so that it goes with the agent
	opened := &Context{listing: c.take(config.Series), spool: newSpool(file)}
	opened.fetch = func(since string) (*archive, error) { return fetchArchive(ctx, config, since, opened.spool) }
	earlier := opened.entries
	if opened.digest != "" {
		err = opened.update(earlier, opened.digest)
	}
	if opened.digest == "" || err != nil || digestOf(opened.dockerfile, opened.entries) != config.ContextDigest {
		err = opened.update(earlier, "")
	}
	if err != nil {
		opened.Close()
		return nil, err
	}
	opened.digest = config.ContextDigest
	return opened, nil
}

func (c *Context) update(earlier []entry, since string) error {
	fetched, err := c.fetch(since)
	if err == nil {
		c.dockerfile, c.entries = fetched.dockerfile, fetched.applyTo(earlier)
	}
	return err
}

// Key names BuildKit's copy.
func (c *Context) Key() string { return c.key }

// Close deletes the temporary file.
func (c *Context) Close() { c.spool.file.Close() }

// Err returns why BuildKit did not get a file that it has asked for, or nil.
func (c *Context) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Dockerfile returns the text of the Dockerfile.
func (c *Context) Dockerfile() string {
	text, _ := io.ReadAll(c.content(c.dockerfile)) // it only serves to explain an error
	return string(text)
}

// content returns the content of a file. If BuildKit has lost its copy, that fetches the whole context after all.
func (c *Context) content(e entry) io.Reader {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil && !c.spool.has(e) {
		_, c.err = c.fetch("")
	}
	if c.err == nil && !c.spool.has(e) {
		c.err = errors.New("the build's context has changed during the build")
	}
	if c.err != nil {
		return failingReader{c.err}
	}
	return io.NewSectionReader(c.spool.file, c.spool.offsets[e.blob], e.size)
}

type failingReader struct{ err error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.err }
