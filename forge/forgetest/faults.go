package forgetest

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"time"
)

// Outage answers as a proxy does while the forge behind it is down.
func Outage(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
	http.Error(w, "<html>upstream is down</html>", http.StatusBadGateway)
}

// Lost handles the request but drops the response.
func Lost(_ http.ResponseWriter, r *http.Request, serve http.Handler) {
	serve.ServeHTTP(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

// RetryAfter refuses a call with a Retry-After header in seconds, as all forges do.
func RetryAfter(seconds int) Fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.Header().Set("Retry-After", strconv.Itoa(seconds))
		http.Error(w, "too many requests", http.StatusTooManyRequests)
	}
}

// UsedUp refuses a call as GitHub does when the hourly rate limit is exhausted.
func UsedUp(until time.Time) Fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.Header().Set("X-RateLimit-Remaining", "0")
		w.Header().Set("X-RateLimit-Reset", strconv.FormatInt(until.Unix(), 10))
		http.Error(w, `{"message":"API rate limit exceeded"}`, http.StatusForbidden)
	}
}

// Slowed handles the request but also asks for a pause, as Azure DevOps does.
func Slowed(seconds int) Fault {
	return func(w http.ResponseWriter, r *http.Request, serve http.Handler) {
		w.Header().Set("Retry-After", strconv.Itoa(seconds))
		serve.ServeHTTP(w, r)
	}
}

// Moved redirects the call, as if the repository had moved.
func Moved(to string) Fault {
	return func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		http.Redirect(w, r, to, http.StatusTemporaryRedirect)
	}
}
