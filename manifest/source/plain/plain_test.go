package plain

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

func TestParseContinuesAfterBrokenDocument(t *testing.T) {
	var p yamltree.Problems
	var lines []int
	Parse("a.yaml", []byte("a: b\n---\nc: [\n---\nd: e\n"), &p, func(doc source.Document) {
		lines = append(lines, doc.Value.Line)
	})
	if !slices.Equal(lines, []int{1, 5}) || len(p.List) != 1 {
		t.Errorf("documents at lines %v and problems %v, want lines 1 and 5 and one problem", lines, p.List)
	}
}

func TestCacheKeyDependsOnHowFileIsRead(t *testing.T) {
	key := CacheKey("a.yaml", "id")
	if got := CacheKey("dir/b.YAML", "id"); got != key {
		t.Errorf("a renamed file has the key %q, want %q", got, key)
	}
	for _, name := range []string{"a.json", "values.yaml"} {
		if CacheKey(name, "id") == key {
			t.Errorf("%s has the same key as a.yaml", name)
		}
	}
}
