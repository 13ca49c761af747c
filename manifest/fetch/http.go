package fetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"time"

	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

const (
	connectTimeout  = 10 * time.Second
	responseTimeout = time.Minute // a Git host may compress a pack first
	maxRedirects    = 10
)

// retryPolicy repeats a request that a busy host has refused. It honours Retry-After up to MaxWait.
var retryPolicy = &retry.GenericPolicy{
	Retryable: func(resp *http.Response, err error) (bool, error) {
		return err == nil && (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode >= 500), nil
	},
	Backoff:  retry.DefaultBackoff,
	MinWait:  200 * time.Millisecond,
	MaxWait:  time.Minute,
	MaxRetry: 3,
}

// explainRefusal turns an error of the Rule or of a size limit into an Error. That is not a policy violation, which
// would mean that all objects of the commit are known.
func explainRefusal(request remote.Request, err error) error {
	if exceeded, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return tooLarge(request.Ref, exceeded.Limit)
	}
	switch {
	case errors.Is(err, netguard.ErrForbidden):
		const text = "inputs may not come from link-local, unspecified, multicast or metadata addresses"
		return remote.Errorf(object.CodeInvalidValue, text)
	case errors.Is(err, netguard.ErrNotAllowed):
		host := "that host"
		if last, ok := errors.AsType[*url.Error](err); ok && remote.ParseURL(last.URL) != nil {
			host = display.Shorten(remote.ParseURL(last.URL).Host) // it differs after a redirect
		}
		const text = "%s leads to an internal address: add %s to the servers' --allowed-hosts"
		return remote.Errorf(object.CodeInvalidValue, text, request.Ref, host)
	}
	return err
}

// session is one request with its credentials.
type session struct {
	remote.Request
	url        *url.URL
	secret     secretData
	userConfig bool
	clone      Clone
	rule       netguard.Rule
	transport  *netguard.Transport
	client     *http.Client
	trusted    []*url.URL // the origins that get the credentials
}

func (c *Client) newSession(ctx context.Context, request remote.Request) (*session, error) {
	s := &session{Request: request, url: remote.ParseURL(request.URL), userConfig: c.UserConfig}
	if s.url == nil {
		return nil, remote.Errorf(object.CodeInvalidValue, "the address has no host")
	}
	s.readSecrets(ctx)
	config, err := s.tlsConfig()
	if err != nil {
		return nil, err
	}
	s.trusted = []*url.URL{s.url}
	s.rule, s.clone = c.Rule, c.clone
	s.transport = c.Rule.Transport(&http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		TLSClientConfig:       config,
		TLSHandshakeTimeout:   connectTimeout,
		ResponseHeaderTimeout: responseTimeout,
		ForceAttemptHTTP2:     true,
	})
	retrying := &retry.Transport{Base: s, Policy: func() retry.Policy { return retryPolicy }}
	s.client = &http.Client{Transport: retrying, CheckRedirect: checkRedirect}
	return s, nil
}

func sameOrigin(a, b *url.URL) bool {
	return a.Scheme == b.Scheme && remote.HostOf(a.String()) == remote.HostOf(b.String())
}

// checkRedirect keeps a registry's token from other hosts. Go would send it to other ports and to subdomains.
func checkRedirect(req *http.Request, via []*http.Request) error {
	if len(via) > maxRedirects {
		return errors.New("too many redirects")
	}
	if !sameOrigin(req.URL, via[0].URL) {
		req.Header.Del("Authorization")
	}
	req.Header.Del("Referer")
	return nil
}

// RoundTrip adds the credentials if a request goes to a trusted origin. Registries have a login of their own.
func (s *session) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	if s.Type != remote.Git { // package gitclient has set its own
		req.Header.Set("User-Agent", "mainstay")
	}
	for _, origin := range s.trusted {
		if sameOrigin(origin, req.URL) {
			s.authorize(req)
		}
	}
	return s.transport.RoundTrip(req)
}

// get returns the body of a successful response. header may be nil.
func (s *session) get(ctx context.Context, address *url.URL, header http.Header) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil || address.Scheme != "http" && address.Scheme != "https" {
		return nil, remote.Errorf(object.CodeInvalidValue, "%s: the address of the download is not HTTP", s.Ref)
	}
	maps.Copy(req.Header, header)
	resp, err := s.client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, s.statusError(resp.StatusCode, remote.PublicURL(address.String()))
	}
	return resp.Body, nil
}

// statusError returns the error for a response. It never repeats the body, which may be that of an internal service.
func (s *session) statusError(status int, what string) error {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return s.denied()
	case http.StatusNotFound, http.StatusGone:
		return remote.Errorf(object.CodeUndeclaredReference, "%s does not exist", display.Printable(what))
	}
	return fmt.Errorf("status %d %s", status, http.StatusText(status))
}

func (s *session) download(ctx context.Context, address *url.URL) ([]byte, error) {
	header := http.Header{}
	if s.Type == remote.Chart { // some hosts label an archive with Content-Encoding: gzip, and Go would unpack it
		header.Set("Accept-Encoding", "identity")
	}
	body, err := s.get(ctx, address, header)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(http.MaxBytesReader(nil, body, remote.MaxBytes))
}

func tooLarge(ref remote.Ref, limit int64) error {
	return remote.Errorf(object.CodeLimitExceeded, "%s: the download has more than %d MiB", ref, limit>>20)
}
