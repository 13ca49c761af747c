package job

import (
	"slices"
	"testing"
)

// FuzzIndexes checks that all indexes are within the limit, and stay the same when they are written and read again.
func FuzzIndexes(f *testing.F) {
	f.Add("1,2,4-6,8-12,15", uint8(11))
	f.Fuzz(func(t *testing.T, text string, limit uint8) {
		set := parseIndexes(text, int(limit))
		for _, span := range set {
			if span.first < 0 || span.last < span.first || span.last >= int(limit) {
				t.Errorf("the set has the interval %v", span)
			}
		}
		if again := parseIndexes(set.String(), int(limit)); !slices.Equal(again, set) {
			t.Errorf("%v becomes %v", set, again)
		}
	})
}
