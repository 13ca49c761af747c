package trailer

import (
	"testing"
	"time"
)

// FuzzWhen checks that a time is read the same again from the form in which it is stored.
func FuzzWhen(f *testing.F) {
	for _, text := range []string{"2030-01-31", "2030-01-31 12:00:00.5+01", "Thu Jan 31 12:00:00 UTC 2030"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		when := ParseWhen(text)
		if when == nil || when.Year() < 0 || when.Year() > 9999 { // RFC 3339 has no other years
			return
		}
		if again := ParseWhen(when.Format(time.RFC3339)); !when.Equal(again) {
			t.Errorf("%v becomes %v", when, again)
		}
	})
}
