package restic

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
)

// maxResponse bounds a listing. It is enough for 300 000 files.
const maxResponse = 32 << 20

// idleConnections is more than restic uses at a time.
const idleConnections = 8

// configureHTTP returns a client that trusts the same certificates as restic.
func (r *Repo) configureHTTP(rule netguard.Rule) (*http.Client, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: idleConnections}
	if ca := r.cfg.credential(keyCA); ca != "" {
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM([]byte(ca)) {
			return nil, fmt.Errorf("the Secret of spec.backups: %s is not a certificate in PEM format", keyCA)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
		file, err := r.credentialFile(keyCA)
		if err != nil {
			return nil, err
		}
		r.flags = append(r.flags, "--cacert="+file)
	}
	// The "not found" of a server that a redirect leads to proves nothing.
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: rule.Transport(transport), CheckRedirect: noRedirects}, nil
}

// send returns a response whose body has been read.
func send(client *http.Client, request *http.Request) (*http.Response, []byte, error) {
	response, err := client.Do(request)
	if err != nil {
		return nil, nil, errors.Unwrap(err) // Do always adds the URL
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	return response, body, err
}

// restServer is a repository on a server with restic's REST protocol.
type restServer struct {
	client *http.Client
	url    url.URL
}

func (r *Repo) configureREST(own url.URL) (storage, error) {
	client, err := r.configureHTTP(netguard.Rule{Scope: netguard.Public, Hosts: netguard.HostOf(&own)})
	r.rest = &restServer{client, own}
	return func(context.Context) (files, error) { return r.rest, nil }, err
}

var errRESTNotFound = errors.New("the server responds with 404 Not Found: check that the URL is that of a REST server")

func (s *restServer) do(ctx context.Context, method, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, s.url.String()+"/"+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/vnd.x.restic.rest.v2")
	response, body, err := send(s.client, request)
	if err != nil {
		return nil, err
	}
	switch response.StatusCode {
	case http.StatusOK:
		return body, nil
	case http.StatusNotFound:
		return nil, errRESTNotFound
	case http.StatusUnauthorized, http.StatusForbidden:
		return nil, fmt.Errorf("%w: check the keys %s and %s of the Secret", errDenied, keyRESTUser, keyRESTPassword)
	}
	return nil, fmt.Errorf("the server responds with %d %s", response.StatusCode, http.StatusText(response.StatusCode))
}

func (s *restServer) hasConfig(ctx context.Context) (bool, error) {
	_, err := s.do(ctx, http.MethodHead, "config")
	if errors.Is(err, errRESTNotFound) {
		return false, nil
	}
	return err == nil, err
}

// list does not trust "not found", which any web server says. It creates the empty directories, and asks again.
func (s *restServer) list(ctx context.Context, dir string) (names []string, err error) {
	body, err := s.do(ctx, http.MethodGet, dir+"/")
	if errors.Is(err, errRESTNotFound) {
		if _, err = s.do(ctx, http.MethodPost, "?create=true"); err == nil {
			body, err = s.do(ctx, http.MethodGet, dir+"/")
		}
	}
	if err != nil {
		return nil, err
	}
	var entries []struct{ Name string }
	if json.Unmarshal(body, &entries) != nil {
		return nil, errors.New("the response is no list of files: check that the URL is that of a REST server")
	}
	for _, entry := range entries {
		names = append(names, entry.Name)
	}
	return names, nil
}

func (s *restServer) remove(ctx context.Context, dir, name string) error {
	_, err := s.do(ctx, http.MethodDelete, dir+"/"+name)
	return err
}

func (s *restServer) close() { s.client.CloseIdleConnections() }
