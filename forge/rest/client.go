// Package rest sends JSON to web services and respects their rate limits. It never retries: callers do that, at the
// time given in BusyError. Start at Client.Do.
package rest

import (
	"bytes"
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
	// timeout bounds a call. Forges end their own requests earlier.
	timeout = 30 * time.Second
	// maxAnswer limits how much of a response is read. It fits a page of a hundred long comments.
	maxAnswer = 16 << 20
	// maxQuoted limits how many characters of an error response are quoted in an error.
	maxQuoted    = 200
	maxRedirects = 3
)

// Client calls one service. The zero value is ready, and it is safe for concurrent use.
type Client struct {
	Transport http.RoundTripper // nil means http.DefaultTransport

	mu    sync.Mutex
	until time.Time // when the pause that the service asked for ends; guarded by mu
}

// Request is one call.
type Request struct {
	Method string
	URL    string
	Header http.Header
	Body   any // sent as JSON, or unchanged if it is a []byte; nil for no body
	Answer any // receives the decoded JSON response; nil to discard it
}

// RefusedError means that the service understood a call and refused it. Retrying the same call will usually fail too.
type RefusedError struct {
	Status int    // the HTTP status code
	Text   string // the start of the response body
}

func (e *RefusedError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("it answers %d %s: %s", e.Status, http.StatusText(e.Status), e.Text), ": ")
}

// BusyError means that the service takes no more calls for a while.
type BusyError struct{ Until time.Time }

func (e *BusyError) Error() string {
	return "it takes no more calls before " + e.Until.UTC().Format(time.RFC3339)
}

// Do makes a call and returns the response header. During a pause that the service has asked for, it returns a
// BusyError without sending anything.
func (c *Client) Do(ctx context.Context, r Request) (http.Header, error) {
	if until := c.busyUntil(); time.Now().Before(until) {
		return nil, &BusyError{until}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer within %s", timeout))
	defer cancel()
	req, err := r.encode(ctx)
	if err != nil {
		return nil, err
	}
	web := http.Client{Transport: c.Transport, CheckRedirect: sameServiceOnly}
	resp, err := web.Do(req)
	if err != nil {
		return nil, withoutURL(err)
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	return resp.Header, c.handleResponse(resp, content, r.Answer)
}

func (r Request) encode(ctx context.Context) (*http.Request, error) {
	body, isRaw := r.Body.([]byte)
	if r.Body != nil && !isRaw {
		var err error
		if body, err = json.Marshal(r.Body); err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, r.URL, bytes.NewReader(body))
	if err != nil {
		return nil, withoutURL(err)
	}
	if r.Header != nil {
		req.Header = r.Header.Clone()
	}
	req.Header.Set("User-Agent", "mainstay") // GitHub refuses requests without one
	if r.Body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	return req, nil
}

// handleResponse records any pause that the service asks for, and decodes the response or turns it into an error.
func (c *Client) handleResponse(resp *http.Response, content []byte, answer any) error {
	until := pause(resp, time.Now())
	if !until.IsZero() {
		c.mu.Lock()
		c.until = until
		c.mu.Unlock()
	}
	switch {
	case resp.StatusCode < 300 && answer == nil:
		return nil
	case resp.StatusCode < 300:
		if err := json.Unmarshal(content, answer); err != nil {
			return fmt.Errorf("the answer is not the JSON that was expected: %w", err)
		}
		return nil
	case !until.IsZero():
		return &BusyError{until}
	case resp.StatusCode >= 500:
		return fmt.Errorf("it answers %s", resp.Status)
	}
	return &RefusedError{Status: resp.StatusCode, Text: quote(content)}
}

func (c *Client) busyUntil() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.until
}

// sameServiceOnly is the redirect policy. It follows a repository that has moved within a service, but never sends
// credentials to another service. Unlike a browser, it never turns a write into a GET.
func sameServiceOnly(next *http.Request, before []*http.Request) error {
	first := before[0]
	same := next.URL.Host == first.URL.Host && next.URL.Scheme == first.URL.Scheme && next.Method == first.Method
	if !same || len(before) > maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

// withoutURL drops the URL from an error, since the address of a webhook is a secret.
func withoutURL(err error) error {
	var failed *url.Error
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}

// quote returns the start of a text as one line, without control characters.
func quote(content []byte) string {
	printable := func(r rune) rune {
		if unicode.IsPrint(r) && r != utf8.RuneError {
			return r
		}
		return ' '
	}
	return Shorten(strings.Join(strings.Fields(strings.Map(printable, string(content))), " "), maxQuoted)
}

// Shorten truncates a text to at most the given number of characters. A truncated text ends in an ellipsis.
func Shorten(text string, most int) string {
	runes := []rune(text)
	if len(runes) <= most {
		return text
	}
	return string(runes[:most-1]) + "…"
}
