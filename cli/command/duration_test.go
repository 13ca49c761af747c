package command

import (
	"testing"
	"time"
)

func TestDurationAcceptsDays(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"30d": 720 * time.Hour, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour, "90m": 90 * time.Minute,
		"d": 0, "1d2": 0, "1d1d": 0, "-1d": 0, "1..d": 0, "999999999999d": 0, // not valid
	} {
		var got dayDuration
		if err := got.Set(text); time.Duration(got) != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %s, %v, want %s", text, &got, err, want)
		}
	}
}
