package trailer

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// timeLayouts are the spellings of RFC 3339, psql, Git and date. Each has its zone as an offset, or as Z.
var timeLayouts = []string{
	"2006-01-02T15:04:05Z07:00", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07",
	"2006-01-02T15:04Z07:00", "2006-01-02T15:04Z0700", "2006-01-02T15:04Z07",
	"Mon Jan 2 15:04:05 2006 Z0700", "Mon, 2 Jan 2006 15:04:05 Z0700", "Mon Jan 2 15:04:05 Z0700 2006",
}

// ParseWhen reads what follows the @ of RestoreVolume. It returns a time, or the last second of a date in UTC, or nil.
// A time needs a zone. The only abbreviations are UTC and GMT, because most others are ambiguous.
func ParseWhen(text string) *metav1.Time {
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return &metav1.Time{Time: day.AddDate(0, 0, 1).Add(-time.Second)}
	}
	text = normalize(text)
	for _, layout := range timeLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return &metav1.Time{Time: at.UTC().Truncate(time.Second)}
		}
	}
	return nil
}

// normalize writes UTC as Z, and joins the parts of a time that begins with its date as RFC 3339 does.
func normalize(text string) string {
	words := strings.Fields(strings.NewReplacer("UTC", "Z", "GMT", "Z").Replace(text))
	if len(words) == 0 || len(words[0]) < len(time.DateOnly) {
		return strings.Join(words, " ")
	}
	if len(words[0]) == len(time.DateOnly) {
		words[0] += "T"
	}
	return strings.Join(words, "")
}

// CheckPast refuses a time in the future, and a date after today. With a wrong zone, a restore would get the newest
// data, which has the very mistake. Any other text passes.
func CheckPast(text string, now time.Time) error {
	const clockError = time.Minute
	at, err := time.Parse(time.DateOnly, text)
	if when := ParseWhen(text); err != nil && when != nil {
		at = when.Time
	}
	if at.After(now.Add(clockError)) {
		const format = "%s is in the future: it is now %s, so check the time zone"
		return fmt.Errorf(format, text, now.UTC().Format(time.RFC3339))
	}
	return nil
}
