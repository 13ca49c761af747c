package rest

import (
	"bytes"
	"cmp"
	"net/http"
	"strconv"
	"time"
)

const (
	// defaultRetryAfter applies when a service responds "too many requests" without a duration. GitHub asks for a
	// minute.
	defaultRetryAfter = time.Minute
	// maxRetryAfter caps the pause that a service can ask for. The longest rate limits are hourly.
	maxRetryAfter = 2 * time.Hour
	// reservePercent is the share of a rate limit that is kept for the calls with Request.MayUseReserve.
	reservePercent = 5
)

// nextAllowedCall returns the earliest time at which the service may be called again, or zero if there is no limit.
// Azure DevOps asks for pauses even in successful responses.
func nextAllowedCall(resp *http.Response, content []byte, now time.Time) time.Time {
	until := parseRetryAfter(resp.Header.Get("Retry-After"), now)
	if until.IsZero() && rateLimitRemaining(resp.Header) == "0" {
		until = rateLimitReset(resp.Header)
	}
	if until.IsZero() && isRateLimited(resp.StatusCode, content) {
		until = now.Add(defaultRetryAfter)
	}
	if !until.After(now) {
		return time.Time{}
	}
	if latest := now.Add(maxRetryAfter); until.After(latest) {
		return latest
	}
	return until
}

// reservedUntil returns when the rate limit resets if only its reserve is left, and otherwise zero.
func reservedUntil(h http.Header, now time.Time) time.Time {
	limit, _ := strconv.Atoi(cmp.Or(h.Get("X-RateLimit-Limit"), h.Get("RateLimit-Limit")))
	remaining, err := strconv.Atoi(rateLimitRemaining(h))
	reset := rateLimitReset(h)
	if err != nil || remaining > limit/100*reservePercent || reset.Sub(now) > maxRetryAfter {
		return time.Time{}
	}
	return reset
}

// isRateLimited reports whether a call was refused because of a rate limit. Only the message tells GitHub's secondary
// limits from a missing permission.
func isRateLimited(status int, content []byte) bool {
	isSecondary := status == http.StatusForbidden && bytes.Contains(content, []byte("secondary rate limit"))
	return isSecondary || status == http.StatusTooManyRequests
}

// parseRetryAfter parses a Retry-After header, which holds seconds or a date.
func parseRetryAfter(text string, now time.Time) time.Time {
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds > 0 {
		return now.Add(time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second)))
	}
	date, _ := http.ParseTime(text) // zero if it is invalid
	return date
}

// rateLimitRemaining returns how many calls are left. GitLab's headers have no "X-" prefix.
func rateLimitRemaining(h http.Header) string {
	return cmp.Or(h.Get("X-RateLimit-Remaining"), h.Get("RateLimit-Remaining"))
}

// rateLimitReset returns when the rate limit resets. The header holds Unix seconds.
func rateLimitReset(h http.Header) time.Time {
	seconds, err := strconv.ParseInt(cmp.Or(h.Get("X-RateLimit-Reset"), h.Get("RateLimit-Reset")), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, 0)
}
