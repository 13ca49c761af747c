package nodeapi

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// maxFilesCacheBytes limits the cache of encoded objects, in bytes. It is enough for a commit that changes many large
// ConfigMaps together.
const maxFilesCacheBytes = 32 << 20

// filesCache caches encoded ConfigMaps and Secrets, because one change is often sent to a hundred nodes simultaneously.
// The zero value is an empty cache.
type filesCache struct {
	mu    sync.Mutex
	size  int                         // bytes encoded since the cache was last emptied; guarded by mu
	byKey map[string]*filesCacheEntry // guarded by mu
}

// filesCacheEntry is the cache entry for one version of an object.
type filesCacheEntry struct {
	version string
	encode  func() ([]byte, error)
}

// get returns obj as JSON. Each version is encoded once and then served from the cache.
func (c *filesCache) get(obj fileObject) ([]byte, error) {
	c.mu.Lock()
	cached := c.byKey[obj.key]
	if cached == nil || cached.version != obj.GetResourceVersion() {
		if c.byKey == nil {
			c.byKey = map[string]*filesCacheEntry{}
		}
		cached = &filesCacheEntry{version: obj.GetResourceVersion()}
		cached.encode = sync.OnceValues(func() ([]byte, error) {
			body, err := json.Marshal(obj.Object)
			c.addSize(len(body))
			return body, err
		})
		c.byKey[obj.key] = cached
	}
	c.mu.Unlock()
	return cached.encode()
}

// addSize adds size to the total, and empties the cache if the total exceeds maxFilesCacheBytes.
func (c *filesCache) addSize(size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.size += size
	if c.size > maxFilesCacheBytes {
		c.size = 0
		c.byKey = nil
	}
}

// write assembles a nodeproto.FilesResponse from the cached encodings and writes it to w.
func (c *filesCache) write(w io.Writer, update *filesUpdate) error {
	head, err := json.Marshal(update.head)
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	parts := [][]byte{head[:len(head)-1]} // without the closing brace
	for _, list := range []struct {
		name    string
		objects []fileObject
	}{
		{"configMaps", update.configMaps},
		{"secrets", update.secrets},
	} {
		separator := `,"` + list.name + `":[`
		for _, obj := range list.objects {
			body, err := c.get(obj)
			if err != nil {
				return fmt.Errorf("encode %s: %w", obj.key, err)
			}
			parts = append(parts, []byte(separator), body)
			separator = ","
		}
		if len(list.objects) > 0 {
			parts = append(parts, []byte("]"))
		}
	}
	out := bufio.NewWriter(w) // so that small parts are not sent one by one
	for _, part := range append(parts, []byte("}")) {
		_, _ = out.Write(part) // Flush returns the error
	}
	_ = out.Flush() // an error means that the node has closed the connection
	return nil
}
