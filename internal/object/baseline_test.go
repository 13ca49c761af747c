package object

import (
	"slices"
	"testing"
)

func TestBaselineCacheDecodesEachBaselineOnce(t *testing.T) {
	var cache BaselineCache
	for _, unaffected := range [][]string{{"Pod shop/a"}, {"Pod shop/b"}, nil} {
		rev := &Revision{}
		rev.SetBaseline(Baseline{Unaffected: unaffected})
		if got := cache.Get(rev).Unaffected; !slices.Equal(got, unaffected) {
			t.Errorf("unaffected = %q, want %q", got, unaffected)
		}
		if n := testing.AllocsPerRun(10, func() { cache.Get(rev) }); n > 0 {
			t.Errorf("%v allocations for a baseline that has not changed", n)
		}
	}
}
