package host

import (
	"testing"
)

func TestSpareMemoryCountsSwapAndZFS(t *testing.T) {
	const meminfo = "MemAvailable:  50 kB\nSwapTotal:  9 kB\nSwapFree:  2 kB\n"
	for arcstats, want := range map[string]uint64{
		"": 2048,
		"name type data\nc_min 4 100\nsize 4 1100\n": 3048,
		"name type data\nc_min 4 100\nsize 4 10\n":   2048,
	} {
		if got := spareMemory(meminfo, arcstats); got != want {
			t.Errorf("%q: %d bytes, want %d", arcstats, got, want)
		}
	}
}
