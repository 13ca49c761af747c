package rest

import (
	"cmp"
	"net/http"
	"strconv"
	"time"
)

const (
	// usualPause applies when a service answers "too many requests" without a duration. GitHub asks for a minute.
	usualPause = time.Minute
	// maxPause caps the pause that a service can ask for. The longest rate limits are hourly.
	maxPause = 2 * time.Hour
)

// pause returns the earliest time at which the service may be called again, or zero if there is no limit. Azure DevOps
// asks for pauses even in successful responses.
func pause(resp *http.Response, now time.Time) time.Time {
	until := retryAfter(resp.Header.Get("Retry-After"), now)
	if until.IsZero() && remaining(resp.Header) == "0" {
		until = reset(resp.Header)
	}
	if until.IsZero() && resp.StatusCode == http.StatusTooManyRequests {
		until = now.Add(usualPause)
	}
	if !until.After(now) {
		return time.Time{}
	}
	if latest := now.Add(maxPause); until.After(latest) {
		return latest
	}
	return until
}

// retryAfter parses a Retry-After header, which holds seconds or a date.
func retryAfter(text string, now time.Time) time.Time {
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds > 0 && seconds < maxPause.Seconds() {
		return now.Add(time.Duration(seconds * float64(time.Second)))
	} else if err == nil && seconds > 0 {
		return now.Add(maxPause)
	}
	date, err := http.ParseTime(text)
	if err != nil {
		return time.Time{}
	}
	return date
}

// remaining returns how many calls are left. GitLab's headers have no "X-" prefix.
func remaining(h http.Header) string {
	return cmp.Or(h.Get("X-RateLimit-Remaining"), h.Get("RateLimit-Remaining"))
}

// reset returns when the rate limit resets. The header holds Unix seconds.
func reset(h http.Header) time.Time {
	seconds, err := strconv.ParseInt(cmp.Or(h.Get("X-RateLimit-Reset"), h.Get("RateLimit-Reset")), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, 0)
}
