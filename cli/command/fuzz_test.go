package command

import (
	"strings"
	"testing"
)

// FuzzDays checks that a duration stays the same when it is printed and read again.
func FuzzDays(f *testing.F) {
	for _, text := range []string{"30d", "1.5d12h", "90m", "106751d", "106751.991167300642d"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var first, second dayDuration
		if first.Set(text) != nil {
			return
		}
		if err := second.Set(first.String()); err != nil || second != first {
			t.Errorf("%d becomes %d, with the error %v", first, second, err)
		}
		if first < 0 && !strings.HasPrefix(text, "-") {
			t.Errorf("the duration is %s", &first)
		}
	})
}
