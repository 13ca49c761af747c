package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// testCluster serves the real API of a store. Commands reach it through its kubeconfig.
type testCluster struct {
	store      *state.Store
	kubeconfig string
	refusals   string                                // the audit log's file, if there is an audit log
	logLines   string                                // the log of every container
	plan       effect.Report                         // the response to every request for a plan
	planInput  atomic.Pointer[apiserver.PlanRequest] // the latest request for a plan; planRequest takes it
}

const testToken = "secret-token"

// startCluster serves objects until the test ends.
func startCluster(t *testing.T, objects ...object.Object) *testCluster {
	t.Helper()
	return startWith(t, func(*apiserver.Config) {}, objects...)
}

// startWith is like startCluster, but lets the test change the API's configuration.
func startWith(t *testing.T, change func(*apiserver.Config), objects ...object.Object) *testCluster {
	t.Helper()
	c := &testCluster{store: statetest.New(t, objects...)}
	cfg := apiserver.Config{
		Store: c.store,
		Log:   slog.New(slog.DiscardHandler),
		Plan: func(_ context.Context, req apiserver.PlanRequest) (any, error) {
			c.planInput.Store(&req)
			return c.plan, nil
		},
		Agents:  roundTrip(c.agent),
		Version: "v0.0.0-test",
	}
	change(&cfg)
	handler := apiserver.New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = handler.Run(ctx) })
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer "+testToken { // instead of a client certificate
			subject := pkix.Name{CommonName: "ada", Organization: []string{auth.GroupViewers}}
			ada := &x509.Certificate{Subject: subject}
			r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{ada}}}
		}
		handler.ServeHTTP(w, r)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // clients disconnect all the time
	server.StartTLS()
	t.Cleanup(func() {
		cancel()
		running.Wait()
		server.Close()
	})
	c.kubeconfig = writeKubeconfig(t, server, testToken)
	return c
}

// planRequest returns the latest request for a plan. It fails if there was none since the last call.
func (c *testCluster) planRequest(t *testing.T) *apiserver.PlanRequest {
	t.Helper()
	req := c.planInput.Swap(nil)
	if req == nil {
		t.Fatal("the server got no request for a plan")
	}
	return req
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// agent serves requests for logs like the agent of any node.
func (c *testCluster) agent(*http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusOK,
		Header:     http.Header{},
		Body:       io.NopCloser(strings.NewReader(c.logLines)),
	}, nil
}

func writeKubeconfig(t *testing.T, server *httptest.Server, token string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	ca := filepath.Join(filepath.Dir(path), "ca.pem")
	pemBytes := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	text := fmt.Sprintf(`apiVersion: v1
kind: Config
clusters: [{name: c, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: u, user: {token: %q}}]
contexts: [{name: x, context: {cluster: c, user: u}}]
current-context: x
`, server.URL, ca, token)
	for name, data := range map[string][]byte{ca: pemBytes, path: []byte(text)} {
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return path
}

// startForeignServer starts a server that is not Mainstay's until the test ends, and returns its kubeconfig.
func startForeignServer(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	return writeKubeconfig(t, server, testToken)
}

// outcome is what a command returned and printed.
type outcome struct {
	code int
	out  string
	err  string
}

// run runs a command against this cluster.
func (c *testCluster) run(t *testing.T, args ...string) outcome {
	t.Helper()
	return run(t, append(args, "--kubeconfig", c.kubeconfig)...)
}

// check runs commands, which are split at spaces, and compares their outcomes. The wanted err need only be a substring
// of stderr.
func (c *testCluster) check(t *testing.T, commands map[string]outcome) {
	t.Helper()
	for command, want := range commands {
		t.Run(command, func(t *testing.T) {
			got := c.run(t, strings.Fields(command)...)
			if got.code != want.code || got.out != want.out || !strings.Contains(got.err, want.err) {
				t.Errorf("got  %+v\nwant %+v", got, want)
			}
		})
	}
}

func run(t *testing.T, args ...string) outcome {
	t.Helper()
	return runContext(t.Context(), args...)
}

func runContext(ctx context.Context, args ...string) outcome {
	var out, errOut bytes.Buffer
	root := testRoot(&out, &errOut)
	code := command.Execute(ctx, root, args)
	return outcome{code, out.String(), errOut.String()}
}

func testRoot(out, errOut io.Writer) *cobra.Command {
	root := &cobra.Command{Use: "mainstay"}
	command.AddConfigFlag(root)
	root.AddCommand(Commands()...)
	root.SetOut(out)
	root.SetErr(errOut)
	return root
}

const (
	commit1 = clitest.Commit1
	commit2 = clitest.Commit2
)

// currentCommit returns the HEAD of the local repository.
func currentCommit() plumbing.Hash {
	_, head := worktree.LocalCommit("HEAD")
	return head.Hash
}
