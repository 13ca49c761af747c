package trailer

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ParseWhen reads what follows the @ of RestoreVolume. It returns a time, or the last second of a date in UTC, or nil.
func ParseWhen(text string) *metav1.Time {
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return &metav1.Time{Time: at.UTC().Truncate(time.Second)}
	}
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return &metav1.Time{Time: day.AddDate(0, 0, 1).Add(-time.Second)}
	}
	return nil
}
