package gitsync

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"golang.org/x/crypto/ssh"
)

// dial starts git-upload-pack on the host. knownURL is the url of an earlier connection that spoke version 2, or "".
// With it, there is no advertisement. The caller must close the connection.
func (s *remoteRepository) dial(ctx context.Context, knownURL string) (uploadPackConn, error) {
	ctx = s.guard.attach(ctx)
	conn, err := s.connect(ctx)
	if err != nil {
		return uploadPackConn{}, err
	}
	if s.location.kind != transportSSH {
		return s.dialHTTP(ctx, conn, knownURL)
	}
	upload, err := s.dialSSH(conn)
	if err != nil {
		conn.close()
	}
	return upload, err
}

func (s *remoteRepository) dialSSH(conn connection) (none uploadPackConn, _ error) {
	config, err := conn.auth.(gitssh.AuthMethod).ClientConfig()
	if err != nil {
		return none, err
	}
	client, err := ssh.Dial("tcp", conn.relayAddr, config)
	if err != nil {
		return none, err
	}
	session, err := client.NewSession()
	if err != nil {
		client.Close()
		return none, err
	}
	in, errIn := session.StdinPipe()
	out, errOut := session.StdoutPipe()
	_ = session.Setenv("GIT_PROTOCOL", "version=2") // a host that ignores it responds in an older version
	command := "git-upload-pack '" + strings.ReplaceAll(s.location.path, "'", `'\''`) + "'"
	if err := errors.Join(errIn, errOut, session.Start(command)); err != nil {
		client.Close()
		return none, err
	}
	upload := uploadPackConn{advertisement: out}
	upload.send = func(command []byte) (io.Reader, error) {
		_, err := in.Write(command)
		return out, err
	}
	upload.close = func() {
		client.Close()
		conn.close()
	}
	return upload, nil
}

const (
	infoRefsPath   = "/info/refs"
	uploadPackPath = "/git-upload-pack"
)

func (s *remoteRepository) dialHTTP(ctx context.Context, conn connection, knownURL string) (uploadPackConn, error) {
	var responses []io.Closer
	upload := uploadPackConn{url: knownURL}
	if knownURL == "" {
		infoRefs := s.location.httpURL() + infoRefsPath + "?service=git-upload-pack"
		advertisement, err := doGitRequest(ctx, conn, http.MethodGet, infoRefs, nil)
		if err != nil {
			return uploadPackConn{}, err
		}
		responses = append(responses, advertisement.Body)
		upload.advertisement = advertisement.Body
		finalURL := *advertisement.Request.URL
		finalURL.RawQuery = ""
		upload.url = strings.TrimSuffix(finalURL.String(), infoRefsPath) + uploadPackPath
	}
	upload.send = func(command []byte) (io.Reader, error) {
		resp, err := doGitRequest(ctx, conn, http.MethodPost, upload.url, command)
		if err != nil {
			return nil, err
		}
		responses = append(responses, resp.Body)
		return resp.Body, nil
	}
	upload.close = func() {
		for _, resp := range responses {
			resp.Close()
		}
	}
	return upload, nil
}

// doGitRequest sends a request with the credentials. It follows redirects only within the host, such as a redirect that
// appends .git.
func doGitRequest(
	ctx context.Context, conn connection, method, address string, command []byte,
) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(command))
	if err != nil {
		return nil, errors.New("not a URL") // the parser's error would echo the URL
	}
	req.Header.Set("User-Agent", userAgent)
	req.Header.Set("Accept", "*/*")
	req.Header.Set("Git-Protocol", "version=2")
	if method == http.MethodPost {
		req.Header.Set("Content-Type", "application/x-git-upload-pack-request")
		req.Header.Set("Accept", "application/x-git-upload-pack-result")
	}
	if auth, ok := conn.auth.(githttp.AuthMethod); ok {
		auth.SetAuth(req)
	}
	client := http.Client{CheckRedirect: func(next *http.Request, via []*http.Request) error {
		sameHost := next.URL.Scheme == req.URL.Scheme && next.URL.Host == req.URL.Host
		if !sameHost || len(via) > 3 || method == http.MethodPost {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	client.Transport = transportOf(ctx)
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	rejectSignInPage(resp)
	if resp.StatusCode != http.StatusOK {
		err := cmp.Or(githttp.NewErr(resp), fmt.Errorf("status %d", resp.StatusCode))
		resp.Body.Close()
		return nil, err
	}
	return resp, nil
}
