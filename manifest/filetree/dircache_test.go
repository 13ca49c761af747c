package filetree_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

func TestDirCacheIsBounded(t *testing.T) {
	var c filetree.DirCache
	for i := range 100 {
		c.Put(filetree.Entry{ID: "x", Path: fmt.Sprint(i)}, make([]filetree.Entry, limits.Entries/4))
	}
	if _, ok := c.Get(filetree.Entry{ID: "x", Path: "79"}); ok {
		t.Error("more than 20 lists of a quarter of a tree are kept")
	}
	if _, ok := c.Get(filetree.Entry{ID: "x", Path: "99"}); !ok {
		t.Error("the newest list is gone")
	}
}
