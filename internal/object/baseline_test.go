package object_test

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestBaselineCacheDecodesEachBaselineOnce(t *testing.T) {
	var cache object.BaselineCache
	for _, unaffected := range [][]string{{"Pod shop/a"}, {"Pod shop/b"}, nil} {
		rev := &object.Revision{}
		rev.SetBaseline(object.Baseline{Unaffected: unaffected})
		if got, err := cache.Get(rev); err != nil || !slices.Equal(got.Unaffected, unaffected) {
			t.Errorf("unaffected = %q, %v, want %q", got.Unaffected, err, unaffected)
		}
		if n := testing.AllocsPerRun(10, func() { cache.Get(rev) }); n > 0 {
			t.Errorf("%v allocations for a baseline that has not changed", n)
		}
	}
}
