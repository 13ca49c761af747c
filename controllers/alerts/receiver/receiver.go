// Package receiver sends one message to Slack, Discord, Teams, ntfy, Alertmanager, a webhook or a mail server. It keeps
// no state, and never retries. Addresses are secrets, so no error contains any part of an address or of a response.
// Start at Target.Send for alerts, and at Target.Post for the outcomes of commits.
package receiver

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

const (
	// timeout bounds one delivery. It is shorter than a request between servers, which carries a test alert's result.
	timeout       = 10 * time.Second
	postTimeout   = 30 * time.Second
	maxRedirects  = 3
	maxHeader     = 64 << 10
	maxRetryAfter = time.Hour
)

// TypeHeartbeat is the type of a Target that only wants to be requested.
const TypeHeartbeat = "heartbeat"

// DialFunc connects to host:port.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Target is where messages go.
type Target struct {
	Type       string // TypeHeartbeat, or the type of an object.AlertReceiver
	Address    redact.Secret
	SigningKey redact.Secret // signs HTTP bodies; empty for no signature
	// Dial connects to the address. If it is nil, any host is allowed, and HTTP uses the environment's proxy.
	Dial DialFunc

	tls *tls.Config // nil except in tests
}

// Error says why a delivery failed. Its text is safe to show. A DialFunc returns one to explain a refusal.
type Error struct {
	Reason     string
	Status     int           // of the HTTP response, or 0
	RetryAfter time.Duration // how long the receiver has asked to wait, or 0
}

func (e *Error) Error() string { return e.Reason }

func errorf(format string, args ...any) error { return &Error{Reason: fmt.Sprintf(format, args...)} }

// Check returns an error if the address is malformed. It sends nothing.
func (t Target) Check() error {
	if t.Type == object.ReceiverEmail {
		_, err := parseMailAddress(t.Address.Reveal())
		return err
	}
	_, err := t.parseURL()
	return err
}

func (t Target) parseURL() (*url.URL, error) {
	u, err := url.Parse(strings.TrimSpace(t.Address.Reveal()))
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		return nil, errorf("the address is not an https:// or http:// URL")
	case t.Type == object.ReceiverNtfy && strings.Trim(u.Path, "/") == "":
		return nil, errorf("the address has no topic: use https://HOST/TOPIC")
	}
	return u, nil
}

// Send delivers a message. The error is an *Error.
func (t Target) Send(ctx context.Context, m Message) error {
	ctx, cancel := withTimeout(ctx, timeout)
	defer cancel()
	if t.Type == object.ReceiverEmail {
		return t.sendMail(ctx, m)
	}
	u, err := t.parseURL()
	if err != nil {
		return err
	}
	switch t.Type {
	case TypeHeartbeat:
		return t.request(ctx, http.MethodGet, u, nil)
	case object.ReceiverAlertmanager:
		return t.post(ctx, alertmanagerURL(u), alertmanagerBody(m))
	case object.ReceiverDiscord:
		return t.post(ctx, discordURL(u), discordBody(m))
	case object.ReceiverJSON:
		return t.post(ctx, u, payloadOf(m))
	case object.ReceiverNtfy:
		server, topic := splitTopic(u)
		return t.post(ctx, server, ntfyBody(m, topic))
	case object.ReceiverSlack:
		return t.post(ctx, u, slackBody(m))
	case object.ReceiverTeams:
		return t.post(ctx, u, teamsBody(m))
	}
	return errorf("this server does not support the type %s: upgrade it", display.Shorten(t.Type))
}

// Post delivers another body than that of a Message, as JSON. The error is an *Error.
func (t Target) Post(ctx context.Context, body any) error {
	ctx, cancel := withTimeout(ctx, postTimeout)
	defer cancel()
	u, err := t.parseURL()
	if err != nil {
		return err
	}
	return t.post(ctx, u, body)
}

func withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, errorf("it did not respond within %s", d))
}

func (t Target) post(ctx context.Context, u *url.URL, body any) error {
	var content bytes.Buffer
	encoder := json.NewEncoder(&content)
	encoder.SetEscapeHTML(false) // escapes would count against the receivers' size limits
	if err := encoder.Encode(body); err != nil {
		return errorf("the message cannot be encoded")
	}
	return t.request(ctx, http.MethodPost, u, content.Bytes())
}

// request never repeats the body of the response.
func (t Target) request(ctx context.Context, method string, u *url.URL, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(body))
	if err != nil {
		return explain(err)
	}
	req.Header = t.header(body)
	client := http.Client{Transport: t.transport(), CheckRedirect: t.checkRedirect}
	resp, err := client.Do(req)
	if err != nil {
		return explain(err)
	}
	defer resp.Body.Close()
	if t.Type == object.ReceiverTeams && isTeamsFailure(resp) {
		return errorf("it accepted the message, but could not deliver it to Teams")
	}
	return errorOf(resp)
}

// checkRedirect follows only a webhook of the servers' own flags that has moved within its host.
func (t Target) checkRedirect(next *http.Request, via []*http.Request) error {
	first := via[0]
	isSame := next.URL.Host == first.URL.Host && next.URL.Scheme == first.URL.Scheme && next.Method == first.Method
	if t.Dial != nil || !isSame || len(via) > maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

func (t Target) header(body []byte) http.Header {
	header := http.Header{"User-Agent": {"mainstay"}}
	if body != nil {
		header.Set("Content-Type", "application/json")
	}
	if !t.SigningKey.IsZero() {
		mac := hmac.New(sha256.New, []byte(t.SigningKey.Reveal()))
		mac.Write(body)
		header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
	}
	return header
}

func (t Target) transport() *http.Transport {
	transport := &http.Transport{
		DialContext:            t.Dial,
		TLSClientConfig:        t.tls,
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: maxHeader,
	}
	if t.Dial == nil {
		transport.Proxy = http.ProxyFromEnvironment
	}
	return transport
}

func errorOf(resp *http.Response) error {
	code := resp.StatusCode
	if code/100 == 2 {
		return nil
	}
	e := &Error{Status: code}
	e.Reason = strings.TrimSpace(fmt.Sprintf("it responded with %d %s", code, http.StatusText(code)))
	if code/100 == 3 {
		e.Reason += ": use the address that it redirects to"
	}
	if seconds, err := strconv.ParseFloat(resp.Header.Get("Retry-After"), 64); err == nil && seconds > 0 {
		e.RetryAfter = time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second))
	}
	return e
}

// explain replaces an error of the network, which may quote the address or the response.
func explain(err error) error {
	var (
		own         *Error
		lookup      *net.DNSError
		certificate *tls.CertificateVerificationError
		errno       syscall.Errno
	)
	switch {
	case errors.As(err, &own):
		return own
	case errors.As(err, &lookup):
		return errorf("its host name cannot be resolved")
	case errors.Is(err, context.DeadlineExceeded), os.IsTimeout(err):
		return errorf("it did not respond within %s", timeout)
	case errors.As(err, &certificate):
		return errorf("its certificate cannot be verified: check the host name, and the CAs that the servers trust")
	case errors.As(err, &errno):
		return errorf("it is unreachable: %s", errno)
	}
	return errorf("the connection failed: check the protocol and the port of the address")
}
