package api

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// maxEncodings limits the cache of encoded objects, in bytes. It is enough for a commit that changes many large
// ConfigMaps at once.
const maxEncodings = 32 << 20

// encodings caches encoded ConfigMaps and Secrets, because one change is often sent to a hundred nodes at once. The
// zero value is an empty cache.
type encodings struct {
	mu    sync.Mutex
	size  int                  // bytes encoded since the cache was last emptied; guarded by mu
	byKey map[string]*encoding // guarded by mu
}

// encoding is the cache entry for one version of an object.
type encoding struct {
	version string
	encode  func() ([]byte, error)
}

// of returns obj as JSON. Each version is encoded once and then served from the cache.
func (e *encodings) of(obj fileObject) ([]byte, error) {
	e.mu.Lock()
	cached := e.byKey[obj.key]
	if cached == nil || cached.version != obj.GetResourceVersion() {
		if e.byKey == nil {
			e.byKey = map[string]*encoding{}
		}
		cached = &encoding{version: obj.GetResourceVersion()}
		cached.encode = sync.OnceValues(func() ([]byte, error) {
			body, err := json.Marshal(obj.Object)
			e.count(len(body))
			return body, err
		})
		e.byKey[obj.key] = cached
	}
	e.mu.Unlock()
	return cached.encode()
}

// count adds size to the total, and empties the cache if the total exceeds maxEncodings.
func (e *encodings) count(size int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.size += size; e.size > maxEncodings {
		e.size = 0
		e.byKey = nil
	}
}

// write assembles a link.FilesResponse from the cached encodings and writes it to w.
func (e *encodings) write(w io.Writer, m *mounted) error {
	head, err := json.Marshal(m.head)
	if err != nil {
		return fmt.Errorf("encode an answer: %w", err)
	}
	parts := [][]byte{head[:len(head)-1]} // without the closing brace
	for _, list := range []struct {
		name    string
		objects []fileObject
	}{
		{"configMaps", m.configMaps},
		{"secrets", m.secrets},
	} {
		before := `,"` + list.name + `":[`
		for _, obj := range list.objects {
			body, err := e.of(obj)
			if err != nil {
				return fmt.Errorf("encode %s: %w", obj.key, err)
			}
			parts = append(parts, []byte(before), body)
			before = ","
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
