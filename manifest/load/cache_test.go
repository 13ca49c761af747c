package load

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

func TestCacheIsBoundedAndKeepsWhatIsUsed(t *testing.T) {
	var c manifestCache
	const size = limits.TreeBytes / 10
	c.put("hot", &decode.Manifest{Output: source.Output{Size: size}})
	for i := range 100 {
		c.put(fmt.Sprint(i), &decode.Manifest{Output: source.Output{Size: size}})
		if c.get("hot") == nil {
			t.Fatalf("a manifest that is used all the time was forgotten after %d others", i)
		}
	}
	if n := countKept(&c); n > 20 {
		t.Errorf("%d manifests are kept, each a tenth of the limit", n)
	}
	if c.get("0") != nil {
		t.Error("the first of a hundred manifests is still there")
	}
	if c.put("", &decode.Manifest{}); c.get("") != nil {
		t.Error("unknown content was remembered")
	}
}

// Versions of a large file share nearly all parts, but each version has a list of them, which costs memory.
func TestCacheEvictsVersionsOfLargeFile(t *testing.T) {
	var c manifestCache
	parts := make([]decode.Chunk, limits.Objects)
	for i := range 1000 {
		c.put(fmt.Sprint(i), &decode.Manifest{Chunks: parts})
	}
	kept := countKept(&c)
	listed := uintptr(kept) * uintptr(len(parts)) * reflect.TypeFor[decode.Chunk]().Size()
	if listed > 2*maxCacheBytes {
		t.Errorf("%d versions are kept, whose lists take %d MiB", kept, listed>>20)
	}
}

func TestCacheOfASmallTreeForgetsOldCommits(t *testing.T) {
	var l Loader
	const commits, fileBytes = 200, minCacheBytes / 16
	configMap := func(name string, version int) []byte {
		const format = "{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, data: {a: '%0*d'}}"
		return fmt.Appendf(nil, format, name, fileBytes, version)
	}
	for i := range commits {
		files := map[string][]byte{"same.yaml": configMap("same", 0), "edited.yaml": configMap("edited", i)}
		if _, problems, err := l.Load(t.Context(), filetree.Files(files, "")); err != nil || len(problems) > 0 {
			t.Fatal(problems, err)
		}
	}
	if kept := countKept(&l.cache); kept > 40 {
		t.Errorf("%d manifests are kept for a tree of two files", kept)
	}
	if parsed := l.parsed.Load(); parsed != commits+1 {
		t.Errorf("%d files were decoded, want each version once", parsed)
	}
}

func TestCacheForgetsOnlyWhatIsUnusedForDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c manifestCache
		c.put("same", &decode.Manifest{})
		for day := range 30 {
			time.Sleep(25 * time.Hour)
			if c.get("same") == nil {
				t.Fatalf("what each commit uses is gone on day %d", day)
			}
			c.put(fmt.Sprint(day), &decode.Manifest{})
		}
		if kept := countKept(&c); kept > 4 {
			t.Errorf("%d manifests are kept", kept)
		}
	})
}

// countKept returns the number of entries. Lookups cannot tell, because they may evict others.
func countKept(c *manifestCache) int {
	byID := reflect.ValueOf(&c.byID).Elem()
	return byID.FieldByName("young").Len() + byID.FieldByName("old").Len()
}
