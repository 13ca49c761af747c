//go:build integration

package docker

import (
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/docker/build"
)

// serveAsNewerEngine returns the address of a proxy that shows the fixture's engine with gRPC on its socket, and
// without the deprecated endpoints.
func (f *fixture) serveAsNewerEngine(t *testing.T) string {
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)
	proxyTo := func(protocols *http.Protocols, dial func(context.Context) (net.Conn, error)) *httputil.ReverseProxy {
		transport := &http.Transport{Protocols: protocols}
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }
		t.Cleanup(transport.CloseIdleConnections)
		rewrite := func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" }
		return &httputil.ReverseProxy{Transport: transport, Rewrite: rewrite, FlushInterval: -1}
	}
	api := proxyTo(nil, f.engine.API().Dialer())
	api.ModifyResponse = func(r *http.Response) error {
		r.Header.Set("Api-Version", build.MinGRPCAPIVersion)
		return nil
	}
	grpc := proxyTo(&h2c, func(ctx context.Context) (net.Conn, error) {
		return f.engine.API().DialHijack(ctx, "/grpc", "h2c", nil)
	})
	server := &http.Server{Protocols: new(h2c)}
	server.Protocols.SetHTTP1(true)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			grpc.ServeHTTP(w, r)
			return
		}
		if strings.HasPrefix(r.URL.Path, "/v1.") { // the engine may be older than the client believes
			r.URL.Path = r.URL.Path[len("/v1.51"):]
		}
		if r.URL.Path == "/grpc" || r.URL.Path == "/session" {
			t.Errorf("the client has used %s", r.URL.Path)
		}
		api.ServeHTTP(w, r)
	})
	socket := filepath.Join(f.host.Dir, "newer.sock")
	listener, err := net.Listen("unix", socket)
	check(t, err)
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return "unix://" + socket
}

func (f *fixture) testGRPCOnTheSocket(t *testing.T) {
	r := open(t, f.serveAsNewerEngine(t), t.TempDir())
	const dockerfile = from + "\nCOPY large /\nRUN --mount=type=secret,id=a cat /large /run/secrets/a | wc -c >/size"
	b := newBuild("socket", dockerfile, map[string]string{"large": strings.Repeat("x", 20_000_000)})
	b.Secrets = map[string][]byte{"a": []byte("123")}
	b.mustRun(t, r)
	if got := fileIn(t, r, b.Image, "/size"); got != "20000003\n" {
		t.Errorf("the build has read %s bytes", got)
	}
	if failure := newBuild("socket fails", from+"\nRUN false", nil).mustFail(t, r); failure.Line != 2 {
		t.Errorf("failure = %+v", *failure)
	}
	check(t, r.PruneBuildCache(t.Context(), 0))
}
