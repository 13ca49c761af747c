package host

import "testing"

func TestParseSignal(t *testing.T) {
	for name, want := range map[string]int{"": 15, "SIGINT": 2, "quit": 3, "10": 10, "SIGRTMIN+3": 37, "RTMAX-1": 63} {
		if got := int(parseSignal(name)); got != want {
			t.Errorf("%q = %d, want %d", name, got, want)
		}
	}
}
