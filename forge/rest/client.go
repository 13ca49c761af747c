// Package rest sends JSON to web services and respects their rate limits. It never retries: callers do that, at the
// time given in RateLimitError. Start at Client.Do.
package rest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	// timeout bounds a call. Forges time out requests sooner than this.
	timeout = 30 * time.Second
	// maxResponseBytes limits how much of a response is read. It fits a page of a hundred long comments.
	maxResponseBytes = 16 << 20
	// maxExcerptLen limits how many characters of an error response are quoted in an error.
	maxExcerptLen = 200
	maxRedirects  = 3
)

// Client calls one service. The zero value is ready, and it is safe for concurrent use.
type Client struct {
	Transport http.RoundTripper // nil means http.DefaultTransport

	cache         cache
	mu            sync.Mutex // guards what follows
	limitedUntil  time.Time  // when the pause that the service asked for ends
	reservedUntil time.Time  // when the rate limit resets, if only its reserve is left
}

// Request is one call.
type Request struct {
	Method        string
	URL           string
	Authorization string // the value of that header
	Body          any    // sent as JSON; nil for no body
	Result        any    // receives the decoded JSON response; nil to discard it
	MayUseReserve bool   // the call may be among the last ones that the rate limit allows
}

// RejectedError means that the service understood a call and rejected it. Retrying the same call will usually fail too.
type RejectedError struct {
	Status int    // the HTTP status code
	Text   string // the start of the response body
	SignIn bool   // the service responded with a sign-in page, which counts as the status 401
}

// IsRejection reports whether an error is a *RejectedError that concerns one request.
func IsRejection(err error) bool {
	rejected, ok := errors.AsType[*RejectedError](err)
	return ok && ConcernsOneRequest(rejected.Status)
}

// ConcernsOneRequest reports whether a status rejects one request, while the service may accept others.
func ConcernsOneRequest(status int) bool {
	switch status {
	case 0, http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests:
		return false
	}
	return status < http.StatusInternalServerError
}

func (e *RejectedError) Error() string {
	if e.SignIn {
		return "received a web page, such as a sign-in page, instead of JSON: the token may have expired"
	}
	if e.IsRedirect() {
		return fmt.Sprintf("server responded with a redirect (%d) that cannot be followed: use the new URL", e.Status)
	}
	text := fmt.Sprintf("server responded with %d %s: %s", e.Status, http.StatusText(e.Status), e.Text)
	return strings.TrimSuffix(text, ": ")
}

// IsRedirect reports whether the service redirected the call to another service, or too often.
func (e *RejectedError) IsRedirect() bool { return e.Status/100 == 3 }

// RateLimitError means that the service accepts no more calls for a while.
type RateLimitError struct{ Until time.Time }

func (e *RateLimitError) Error() string {
	return "rate limited until " + e.Until.UTC().Format(time.RFC3339)
}

// Do makes a call and returns the response header. During a pause that the service has asked for, it returns a
// RateLimitError without sending anything. A GET sends the ETag of its last response, because GitHub does not count a
// response that has not changed.
func (c *Client) Do(ctx context.Context, r Request) (http.Header, error) {
	if until := c.rateLimitedUntil(r); time.Now().Before(until) {
		return nil, &RateLimitError{until}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %s", timeout))
	defer cancel()
	req, err := r.encode(ctx)
	if err != nil {
		return nil, err
	}
	cached := c.cache.get(r)
	if cached != nil {
		req.Header.Set("If-None-Match", cached.etag)
	}
	client := http.Client{Transport: c.Transport, CheckRedirect: sameServiceOnly}
	resp, err := client.Do(req)
	if err != nil {
		return nil, withoutURL(err)
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	if cached != nil && resp.StatusCode == http.StatusNotModified {
		resp.StatusCode, content = http.StatusOK, cached.content
		resp.Header["Link"] = cached.link
	} else {
		c.cache.put(r, resp, content)
	}
	return resp.Header, c.handleResponse(resp, content, r)
}

func (r Request) encode(ctx context.Context) (*http.Request, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = json.Marshal(r.Body); err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, r.URL, bytes.NewReader(body))
	if err != nil {
		return nil, withoutURL(err)
	}
	req.Header.Set("Authorization", r.Authorization)
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "mainstay") // GitHub rejects requests without one
	if r.Body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	return req, nil
}

// handleResponse records any pause that the service asks for, and decodes the response or turns it into an error.
func (c *Client) handleResponse(resp *http.Response, content []byte, r Request) error {
	until := nextAllowedCall(resp, content, time.Now())
	c.mu.Lock()
	c.limitedUntil = cmp.Or(until, c.limitedUntil)
	c.reservedUntil = reservedUntil(resp.Header, time.Now())
	c.mu.Unlock()
	switch {
	case isSignInResponse(resp, content):
		return &RejectedError{Status: http.StatusUnauthorized, SignIn: true}
	case resp.StatusCode < 300 && r.Result == nil:
		return nil
	case resp.StatusCode < 300:
		if err := json.Unmarshal(content, r.Result); err != nil {
			return fmt.Errorf("decode JSON response: %w", err)
		}
		return nil
	case !until.IsZero():
		return &RateLimitError{until}
	case resp.StatusCode >= 500:
		return fmt.Errorf("server responded with %s", resp.Status)
	}
	return &RejectedError{Status: resp.StatusCode, Text: excerpt(content)}
}

func (c *Client) rateLimitedUntil(r Request) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !r.MayUseReserve && c.reservedUntil.After(c.limitedUntil) {
		return c.reservedUntil
	}
	return c.limitedUntil
}

// sameServiceOnly is the redirect policy. It follows a repository that has moved within a service, but never sends
// credentials to another service. Unlike a browser, it never turns a write into a GET.
func sameServiceOnly(next *http.Request, via []*http.Request) (err error) {
	first := via[0]
	isSameService := next.URL.Host == first.URL.Host && next.URL.Scheme == first.URL.Scheme
	hasMoved := next.Response.StatusCode == http.StatusMovedPermanently
	if !isSameService || len(via) > maxRedirects || next.Method != first.Method && !hasMoved {
		return http.ErrUseLastResponse
	}
	// After the status 301, net/http has dropped the method and the body.
	next.Method, next.Header = first.Method, first.Header.Clone()
	next.ContentLength, next.GetBody = first.ContentLength, first.GetBody
	next.Body, err = first.GetBody()
	return err
}

// withoutURL drops the URL from an error. Callers name the repository instead.
func withoutURL(err error) error {
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return urlErr.Err
	}
	return err
}

// excerpt returns the start of a text as one line, without control characters.
func excerpt(content []byte) string {
	printable := func(r rune) rune {
		if unicode.IsPrint(r) && r != utf8.RuneError {
			return r
		}
		return ' '
	}
	return Truncate(strings.Join(strings.Fields(strings.Map(printable, string(content))), " "), maxExcerptLen)
}

// Truncate shortens a text to at most the given number of characters. A truncated text ends in an ellipsis.
func Truncate(text string, limit int) string {
	runes := []rune(text)
	if len(runes) <= limit {
		return text
	}
	return string(runes[:limit-1]) + "…"
}

// HasNextPage reports whether a Link header announces another page. The header's URL is never followed, so that a
// response cannot choose where the token is sent.
func HasNextPage(h http.Header) bool { return strings.Contains(h.Get("Link"), `rel="next"`) }
