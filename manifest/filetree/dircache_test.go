package filetree

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

func TestDirCacheIsBounded(t *testing.T) {
	var c DirCache
	for i := range 100 {
		c.Put(Entry{ID: "x", Path: fmt.Sprint(i)}, make([]Entry, limits.Entries/4))
	}
	if _, ok := c.Get(Entry{ID: "x", Path: "79"}); ok {
		t.Error("more than 20 lists of a quarter of a tree are kept")
	}
	if _, ok := c.Get(Entry{ID: "x", Path: "99"}); !ok {
		t.Error("the newest list is gone")
	}
}
