package gitclient

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

const (
	infoRefsPath   = "/info/refs"
	uploadPackPath = "/git-upload-pack"
	maxRedirects   = 10
)

// userAgent begins like Git's own, because some hosts respond to other clients with a web page.
const userAgent = "git/2.0 (mainstay)"

// HTTP is a repository that is reached over HTTP or HTTPS.
type HTTP struct {
	URL       string // without credentials
	Transport http.RoundTripper
	// User and Password go only to the origin of URL, and only if Password is set.
	User, Password string
	// Version2URL is the Conn.URL of an earlier connection that spoke version 2, or "". It saves a request.
	Version2URL string
}

// StatusError is an HTTP response that is neither a success, ErrDenied nor ErrNotFound.
type StatusError struct{ Code int }

func (e *StatusError) Error() string {
	return fmt.Sprintf("status %d %s", e.Code, http.StatusText(e.Code))
}

// DialHTTP connects to a repository. The caller must close the connection.
func DialHTTP(ctx context.Context, h HTTP, version Version) (*Conn, error) {
	origin, err := url.Parse(h.URL)
	if err != nil {
		return nil, errors.New("not a URL") // the parser's error would echo the URL
	}
	client := &http.Client{Transport: signedIn{h, origin, version}, CheckRedirect: checkRedirect}
	c := &Conn{URL: h.Version2URL, refs: newRefs()}
	c.send = func(command []byte) (io.Reader, error) {
		resp, err := request(ctx, client, http.MethodPost, c.URL, command)
		if err != nil {
			return nil, err
		}
		c.closers = append(c.closers, resp.Body)
		return resp.Body, nil
	}
	if c.URL != "" {
		c.refs.Version = Version2
		return c, nil
	}
	infoRefs := strings.TrimSuffix(h.URL, "/") + infoRefsPath + "?service=git-upload-pack"
	resp, err := request(ctx, client, http.MethodGet, infoRefs, nil)
	if err != nil {
		return nil, err
	}
	final := *resp.Request.URL
	final.RawQuery = ""
	c.URL = strings.TrimSuffix(final.String(), infoRefsPath) + uploadPackPath
	c.advertisement, c.closers = resp.Body, []io.Closer{resp.Body}
	return c, nil
}

// signedIn adds the headers and the credentials to each request, also after a redirect.
type signedIn struct {
	HTTP
	origin  *url.URL
	version Version
}

// RoundTrip implements http.RoundTripper.
func (s signedIn) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header = http.Header{"User-Agent": {userAgent}, "Accept": {"*/*"}}
	if req.Method == http.MethodPost {
		req.Header.Set("Content-Type", "application/x-git-upload-pack-request")
		req.Header.Set("Accept", "application/x-git-upload-pack-result")
	}
	if s.version == Version2 {
		req.Header.Set("Git-Protocol", "version=2")
	}
	if s.Password != "" && mayGetCredentials(s.origin, req.URL) {
		req.SetBasicAuth(s.User, s.Password)
	}
	return s.Transport.RoundTrip(req)
}

// mayGetCredentials reports whether an address has the same origin, or only upgrades that to HTTPS.
func mayGetCredentials(origin, to *url.URL) bool {
	isUpgrade := to.Scheme == "https" && origin.Port() == ""
	return strings.EqualFold(origin.Host, to.Host) && (origin.Scheme == to.Scheme || isUpgrade)
}

// checkRedirect follows only the redirects of the first request, as Git does.
func checkRedirect(next *http.Request, via []*http.Request) error {
	switch previous := via[len(via)-1]; {
	case previous.Method == http.MethodPost, !isGitPath(next.URL):
		return http.ErrUseLastResponse
	case previous.URL.Scheme == "https" && next.URL.Scheme != "https":
		return errors.New("the host redirects from HTTPS to HTTP")
	case len(via) > maxRedirects:
		return errors.New("too many redirects")
	}
	return nil
}

func isGitPath(address *url.URL) bool {
	return strings.HasSuffix(address.Path, infoRefsPath) || strings.HasSuffix(address.Path, uploadPackPath)
}

// request returns only a successful response.
func request(ctx context.Context, client *http.Client, method, address string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("not a URL")
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if err := checkResponse(resp); err != nil {
		resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

func checkResponse(resp *http.Response) error {
	if isSignInPage(resp) {
		return fmt.Errorf("%w: received a web page, such as a sign-in page, instead of a repository", ErrDenied)
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusUnauthorized, http.StatusForbidden:
		return withMessage(ErrDenied, resp.Body)
	case http.StatusNotFound, http.StatusGone:
		return withMessage(ErrNotFound, resp.Body)
	}
	return &StatusError{resp.StatusCode}
}

func withMessage(err error, r io.Reader) error {
	message, _ := io.ReadAll(io.LimitReader(r, maxMessageBytes)) // err says enough without it
	if len(bytes.TrimSpace(message)) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", err, bytes.TrimSpace(message))
}

// isSignInPage reports whether a response is a web page, or redirects to one. Azure DevOps responds to an expired token
// with a page and the status 203, and single sign-on proxies respond with a redirect.
func isSignInPage(resp *http.Response) bool {
	if to, err := resp.Location(); err == nil && resp.StatusCode/100 == 3 {
		return !isGitPath(to)
	}
	isHTML := resp.StatusCode == http.StatusOK && strings.Contains(resp.Header.Get("Content-Type"), "html")
	if !isHTML && resp.StatusCode != http.StatusNonAuthoritativeInfo {
		return false
	}
	// Some hosts send Git's protocol with a wrong content type. It begins with the length of a pkt-line.
	body := bufio.NewReader(resp.Body)
	resp.Body = struct {
		io.Reader
		io.Closer
	}{body, resp.Body}
	length, _ := body.Peek(len(flush)) // a shorter body is not a pkt-line either
	_, err := strconv.ParseUint(string(length), 16, 16)
	return err != nil
}
