package eviction

import (
	"maps"
	"testing"
)

// FuzzFlags checks that what is printed of an accepted list is accepted too.
func FuzzFlags(f *testing.F) {
	f.Add("memory.available<100Mi, nodefs.available<10.5%")
	f.Add("memory.available=90s,nodefs.available=5m")
	f.Fuzz(func(t *testing.T, list string) {
		if thresholds, err := ParseThresholds(list); err == nil {
			if again, err := ParseThresholds(thresholds.String()); err != nil || len(again) != len(thresholds) {
				t.Errorf("%q becomes %q, with the error %v", thresholds, again, err)
			}
		}
		if periods, err := ParsePeriods(list); err == nil {
			if again, err := ParsePeriods(periods.String()); err != nil || !maps.Equal(again, periods) {
				t.Errorf("%q becomes %q, with the error %v", periods, again, err)
			}
		}
	})
}
