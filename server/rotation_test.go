//go:build integration

package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// reader reads the API with a copy of a kubeconfig, on a new connection each time, and notes errors.
type reader struct {
	client *http.Client
	url    string

	mu     sync.Mutex
	reads  int
	failed []string
}

func newReader(t *testing.T, kubeconfig string) *reader {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(config.CertData, config.KeyData)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(config.CAData)
	transport := &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}},
	}
	return &reader{
		client: &http.Client{Timeout: hangTimeout, Transport: transport},
		url:    config.Host + "/api/v1/pods?resourceVersion=0",
	}
}

// readContinuously reads until the test ends.
func readContinuously(t *testing.T, kubeconfig string) *reader {
	t.Helper()
	r := newReader(t, kubeconfig)
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		for ctx.Err() == nil {
			r.once(ctx)
			// Without a pause, the handshakes would use a whole core.
			backoff.Sleep(ctx, 10*time.Millisecond)
		}
	})
	t.Cleanup(func() { cancel(); done.Wait() })
	return r
}

func (r *reader) once(ctx context.Context) {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, r.url, nil)
	resp, err := r.client.Do(req)
	r.note(ctx, resp, err)
}

func (r *reader) note(ctx context.Context, resp *http.Response, err error) {
	if ctx.Err() != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads++
	switch {
	case err != nil:
		r.failed = append(r.failed, err.Error())
	case resp.StatusCode != http.StatusOK:
		r.failed = append(r.failed, resp.Status)
	}
	if resp != nil {
		resp.Body.Close()
	}
}

func (r *reader) result() (reads int, failed []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reads, slices.Clone(r.failed)
}

// The CA is rotated while the cluster works. No request fails, no node becomes NotReady, and no container is touched.
// In the end the previous CA is not trusted any more.
func TestCARotationCausesNoOutage(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return tables.Cluster(r) != nil })
	admin := s.admin()
	before := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	machines := []*testNode{newTestNode(t, "n1"), newTestNode(t, "n2"), newTestNode(t, "n3")}
	for _, m := range machines {
		m.startAgent(t, running, before)
	}
	until(t, running, "three nodes are Ready", nodesReady("n1", "n2", "n3"))
	until(t, running, "3 Pods run", servertest.Converged(3))
	kubeconfig := filepath.Join(t.TempDir(), "copy")
	copyFile(t, s.kubeconfig(t), kubeconfig)
	reading, former := readContinuously(t, kubeconfig), running.ca.Pin()
	ready := watchReadyTransitions(t, running)
	var unblock []func()
	for _, m := range machines { // otherwise a node may renew before the status is read
		unblock = append(unblock, m.blockRenewal(t))
	}

	status, err := admin.RotateCA(t.Context())
	if err != nil || status.Previous != pki.ShortPin(former) || len(status.Pending) != 3 {
		t.Fatalf("%+v, %v: want three nodes waited for", status, err)
	}
	if _, err := admin.RotateCA(t.Context()); err == nil || !strings.Contains(err.Error(), "ca finish") {
		t.Errorf("a second rotation: %v", err)
	}
	if _, err := admin.FinishRotation(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "n2: ") {
		t.Errorf("it finished although nodes would be cut off: %v", err)
	}
	for _, f := range unblock {
		f()
	}
	late := newTestNode(t, "n4")
	late.startAgent(t, running, before) // its token names the previous CA
	until(t, running, "four nodes are Ready", nodesReady("n1", "n2", "n3", "n4"))
	eventually(t, "not all nodes have the new CA", func() bool {
		status, err := admin.CAStatus(t.Context())
		return err == nil && len(status.Pending) == 0 && status.Nodes == 4
	})
	if reads, failed := reading.result(); reads == 0 || len(failed) > 0 {
		t.Errorf("of %d reads by a kubeconfig from before, these failed: %v", reads, failed)
	}
	status, err = admin.FinishRotation(t.Context(), nil)
	if err != nil || status.Previous != "" || len(status.Pending) != 0 {
		t.Fatalf("the end: %+v, %v", status, err)
	}
	s.commit(t, map[string]string{"web.yaml": strings.Replace(web, "replicas: 3", "replicas: 5", 1)})
	until(t, running, "5 Pods run", servertest.Converged(5))
	until(t, running, "nobody is lost", nodesReady("n1", "n2", "n3", "n4"))
	for _, m := range append(machines, late) {
		held, err := pki.OpenNodeCertificate(filepath.Join(m.data, "identity"))
		if err != nil {
			t.Fatal(err)
		}
		if !held.Trusts(running.ca.Pin()) {
			t.Errorf("%s does not trust the new CA", m.name)
		}
		// If the hashes differ, the node has not learned yet that the rotation is finished.
		isCurrent := held.BundleHash() == running.ca.BundleHash()
		if isCurrent && held.Trusts(former) {
			t.Errorf("%s still trusts the former CA", m.name)
		}
		for _, call := range containerCalls(m.host) {
			if call.Method == "StopContainer" || call.Method == "RemovePod" {
				t.Errorf("P5: on %s the rotation made this call: %v", m.name, call)
			}
		}
	}
	for path, good := range map[string]bool{kubeconfig: false, s.kubeconfig(t): true} {
		r := newReader(t, path)
		if r.once(t.Context()); (len(r.failed) == 0) != good {
			t.Errorf("the kubeconfig in %s: %v, want good %t", path, r.failed, good)
		}
	}
	if lost := ready.lost; len(lost) > 0 {
		t.Errorf("these Pods stopped being Ready: %v", lost)
	}
}

// A node that is offline during a whole rotation is cut off only if it is named. It then logs what to do.
func TestCARotationLeavesOfflineNodeWithRemedy(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return tables.Cluster(r) != nil })
	admin, m := s.admin(), newTestNode(t, "n1")
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	stop := m.startAgent(t, running, token)
	until(t, running, "the node is Ready", nodesReady("n1"))
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.RotateCA(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.FinishRotation(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "n1") {
		t.Fatalf("the error does not name the node that is away: %v", err)
	}
	if _, err := admin.FinishRotation(t.Context(), []string{"n2"}); err == nil || !strings.Contains(err.Error(), "n2") {
		t.Errorf("excluding an unknown name: %v", err)
	}
	if _, err := admin.FinishRotation(t.Context(), []string{"n1"}); err != nil {
		t.Fatal(err)
	}
	for _, old := range []string{"", token} {
		log := newLogBuffer()
		stop := m.startAgentWithLog(t, running, old, log)
		log.await(t, nodeproto.ErrUnknownCA.Error())
		if err := stop(); err != nil {
			t.Fatal(err)
		}
	}
	running.expireHeartbeat(t, "n1")
	m.startAgent(t, running, s.token(t, join.TokenRequest{Role: object.RoleAgent}))
	until(t, running, "the node is back", nodesReady("n1"))
}

// blockRenewal keeps a node from saving a new certificate, as a full disk would.
func (m *testNode) blockRenewal(t *testing.T) (unblock func()) {
	t.Helper()
	temporary := filepath.Join(m.data, "identity", "identity.pem.tmp")
	must(t, os.Mkdir(temporary, 0o700))
	return func() { must(t, os.Remove(temporary)) }
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	content, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, content, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
