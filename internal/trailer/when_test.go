package trailer

import (
	"testing"
	"time"
)

func TestParseWhenTakesTimesWithAZone(t *testing.T) {
	want := time.Date(2027, 3, 1, 9, 59, 0, 0, time.UTC)
	for _, text := range []string{
		"2027-03-01T09:59:00Z",
		"2027-03-01T09:59Z",
		"2027-03-01T10:59:00+01:00",
		"2027-03-01 09:59:00+00",
		"2027-03-01 09:59:00.987654+00",
		"2027-03-01 15:29:00+05:30",
		"2027-03-01 01:59:00-08",
		"2027-03-01 09:59:00 UTC",
		"2027-03-01 09:59:00.123 GMT",
		"2027-03-01 09:59 UTC",
		"2027-03-01 10:59:00 +0100",
		"Mon Mar 1 10:59:00 2027 +0100",
		"Mon, 1 Mar 2027 10:59:00 +0100",
		"Mon Mar  1 09:59:00 UTC 2027",
	} {
		if got := ParseWhen(text); got == nil || !got.Time.Equal(want) {
			t.Errorf("ParseWhen(%q) = %v", text, got)
		}
	}
	for _, text := range []string{
		"", "latest", "09:59", "2027-03-01 09:59:00", "2027-03-01T09:59:00", "2027-03-01 09:59:00 CST", "0123456789",
	} {
		if got := ParseWhen(text); got != nil {
			t.Errorf("ParseWhen(%q) = %v, want nil", text, got)
		}
	}
}

func TestCheckPast(t *testing.T) {
	now := time.Date(2027, 3, 1, 9, 59, 0, 0, time.UTC)
	for text, isFuture := range map[string]bool{
		"latest":                 false,
		"2027-03-01":             false,
		"2027-03-02":             true,
		"2027-03-01T09:59:30Z":   false,
		"2027-03-01T18:59:00Z":   true,
		"2027-03-01 18:59:00+09": false,
	} {
		if err := CheckPast(text, now); (err != nil) != isFuture {
			t.Errorf("CheckPast(%q) = %v", text, err)
		}
	}
}
