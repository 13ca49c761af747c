package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"golang.org/x/crypto/ssh"
)

// lookUpOverSSH finds a ref with git-upload-pack on the host. Closing conn aborts the lookup.
func (s *remoteRepository) lookUpOverSSH(conn connection, wanted plumbing.ReferenceName) (*refList, error) {
	config, err := conn.auth.(gitssh.AuthMethod).ClientConfig()
	if err != nil {
		return nil, err
	}
	client, err := ssh.Dial("tcp", conn.relayAddr, config)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	session, err := client.NewSession()
	if err != nil {
		return nil, err
	}
	in, errIn := session.StdinPipe()
	out, errOut := session.StdoutPipe()
	_ = session.Setenv("GIT_PROTOCOL", "version=2") // a host that ignores it responds in an older version
	command := "git-upload-pack '" + strings.ReplaceAll(s.location.path, "'", `'\''`) + "'"
	if err := errors.Join(errIn, errOut, session.Start(command)); err != nil {
		return nil, err
	}
	return uploadPackConn{advertisement: out, send: func(command []byte) (io.Reader, error) {
		_, err := in.Write(command)
		return out, err
	}}.findRef(wanted)
}

const (
	infoRefsPath   = "/info/refs"
	uploadPackPath = "/git-upload-pack"
)

// lookUpOverHTTP finds a ref over HTTP(S). It skips the advertisement if the host is known to speak version 2.
func (s *remoteRepository) lookUpOverHTTP(
	ctx context.Context, conn connection, wanted plumbing.ReferenceName,
) (*refList, error) {
	var responses []io.Closer
	defer func() {
		for _, resp := range responses {
			resp.Close()
		}
	}()
	address := s.uploadPackURL
	upload := uploadPackConn{send: func(command []byte) (io.Reader, error) {
		resp, err := doGitRequest(ctx, conn, http.MethodPost, address, command)
		if err != nil {
			return nil, err
		}
		responses = append(responses, resp.Body)
		return resp.Body, nil
	}}
	if address == "" {
		infoRefs := s.location.httpURL() + infoRefsPath + "?service=git-upload-pack"
		advertisement, err := doGitRequest(ctx, conn, http.MethodGet, infoRefs, nil)
		if err != nil {
			return nil, err
		}
		responses = append(responses, advertisement.Body)
		upload.advertisement = advertisement.Body
		finalURL := *advertisement.Request.URL
		finalURL.RawQuery = ""
		address = strings.TrimSuffix(finalURL.String(), infoRefsPath) + uploadPackPath
	}
	refs, err := upload.findRef(wanted)
	if err != nil || !refs.v2 {
		address = ""
	}
	s.uploadPackURL = address
	return refs, err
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
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("status %d", resp.StatusCode)
	}
	return resp, nil
}
