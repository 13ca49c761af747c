package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// twoNodeCluster starts a cluster with a Pod on each of n1 and n2. evil is n2's certificate in the hands of an
// attacker.
func twoNodeCluster(t *testing.T) (s *fixture, running *server, victim *corev1.Pod, compromised *pki.NodeCertificate) {
	t.Helper()
	s = newFixture(t, map[string]string{"web.yaml": web})
	running, _ = s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return tables.Cluster(r) != nil })
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	n1, n2 := newTestNode(t, "n1"), newTestNode(t, "n2")
	n1.startAgent(t, running, token)
	until(t, running, "n1 is Ready", nodesReady("n1"))
	until(t, running, "3 Pods run", servertest.Converged(3))
	n2.startAgent(t, running, token)
	until(t, running, "both are Ready", nodesReady("n1", "n2"))
	for pod := range state.List[*corev1.Pod](running.store.View(), "") {
		if pod.Spec.NodeName == "n1" {
			victim = pod
		}
	}
	compromised, err := pki.OpenNodeCertificate(filepath.Join(n2.data, "identity"))
	if err != nil {
		t.Fatal(err)
	}
	return s, running, victim, compromised
}

func TestNodeCannotImpersonateAnotherNode(t *testing.T) {
	t.Parallel()
	_, running, victim, compromised := twoNodeCluster(t)
	client, ctx := nodeproto.New([]string{running.localAddress}, compromised.ToServers), t.Context()
	cluster := tables.Cluster(running.store.View()).Name
	ref := nodeproto.PodRef{Namespace: victim.Namespace, Name: victim.Name, UID: victim.UID}
	n1 := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	for name, ask := range map[string]func() error{
		"register": func() error {
			_, err := client.Register(ctx, nodeproto.Registration{Cluster: cluster, Node: n1})
			return err
		},
		"pods": func() error { _, err := client.Pods(ctx, nodeproto.PodsRequest{Node: "n1"}); return err },
		"report": func() error {
			return client.Report(ctx, nodeproto.Report{Node: "n1", NodeStatus: &corev1.NodeStatus{}})
		},
		"config": func() error {
			_, err := client.Config(ctx, nodeproto.ConfigRequest{Node: "n1", Pod: ref})
			return err
		},
		"events":  func() error { return client.Events(ctx, nodeproto.Events{Node: "n1"}) },
		"network": func() error { _, err := client.Network(ctx, nodeproto.NetworkRequest{Node: "n1"}); return err },
		"config of a Pod that is not bound to it": func() error {
			_, err := client.Config(ctx, nodeproto.ConfigRequest{Node: "n2", Pod: ref})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			if err := ask(); !apierrors.IsForbidden(err) {
				t.Errorf("err = %v, want forbidden", err)
			}
		})
	}
}

// A node that reports on another node's Pod gets no error, because the Pod may have been its own a moment ago. But the
// report changes nothing.
func TestNodeCannotModifyAnotherNodesPods(t *testing.T) {
	t.Parallel()
	_, running, victim, compromised := twoNodeCluster(t)
	client, ctx := nodeproto.New([]string{running.localAddress}, compromised.ToServers), t.Context()
	ref := nodeproto.PodRef{Namespace: victim.Namespace, Name: victim.Name, UID: victim.UID}
	failed := map[types.UID]nodeproto.PodStatus{victim.UID: {
		PodRef: ref,
		Status: corev1.PodStatus{Phase: corev1.PodFailed, PodIP: "192.0.2.66"},
	}}
	report := nodeproto.Report{Node: "n2", Statuses: failed, Removed: []nodeproto.PodRef{ref}}
	if err := client.Report(ctx, report); err != nil {
		t.Fatal(err)
	}
	about := corev1.ObjectReference{
		Kind:      "Pod",
		Namespace: victim.Namespace,
		Name:      victim.Name,
		UID:       victim.UID,
	}
	lie := corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: victim.Namespace, Name: "lie"},
		InvolvedObject: about,
		Reason:         "Lie",
	}
	if err := client.Events(ctx, nodeproto.Events{Node: "n2", Events: []corev1.Event{lie}}); err != nil {
		t.Fatal(err)
	}
	made := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "made-up", UID: "1"}}
	self := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n2", Labels: map[string]string{
		"node-restriction.kubernetes.io/vault": "yes", "dedicated": "secrets", corev1.LabelHostname: "n1",
	}, Annotations: map[string]string{object.PullAnnotation: "evil:1"}}, Spec: corev1.NodeSpec{Unschedulable: true}}
	if _, err := client.Register(ctx, nodeproto.Registration{
		Cluster: tables.Cluster(running.store.View()).Name,
		Node:    self,
		Pods:    []corev1.Pod{made},
	}); err != nil {
		t.Fatal(err)
	}
	view := running.store.View()
	after, ok := state.Get[*corev1.Pod](view, state.KeyOf(victim))
	if !ok || after.Status.Phase != victim.Status.Phase || after.Status.PodIP != victim.Status.PodIP {
		t.Errorf("the Pod is %+v", after)
	}
	if _, ok := state.Get[*corev1.Event](view, state.Key{Namespace: victim.Namespace, Name: "lie"}); ok {
		t.Error("the Event about another node's Pod was accepted")
	}
	if _, ok := state.Get[*corev1.Pod](view, state.KeyOf(&made)); ok {
		t.Error("a Pod that a known node invented was accepted")
	}
	n2, _ := state.Get[*corev1.Node](view, state.Key{Name: "n2"})
	if n2.Labels["dedicated"] != "" || n2.Labels["node-restriction.kubernetes.io/vault"] != "" ||
		n2.Labels[corev1.LabelHostname] != "n2" ||
		n2.Annotations[object.PullAnnotation] != "" || n2.Spec.Unschedulable {
		t.Errorf("the node gave itself %v %v %+v", n2.Labels, n2.Annotations, n2.Spec)
	}
}

func TestNodeRenewalKeepsItsName(t *testing.T) {
	t.Parallel()
	_, running, _, compromised := twoNodeCluster(t)
	client := nodeproto.New([]string{running.localAddress}, compromised.ToServers)
	request, key, err := pki.NewCSR()
	if err != nil {
		t.Fatal(err)
	}
	got, err := client.Renew(t.Context(), nodeproto.RenewRequest{Request: string(request)})
	if err != nil {
		t.Fatal(err)
	}
	held, err := pki.SaveNodeCertificate(t.TempDir(), []byte(got.Certificate), key, []byte(got.CA))
	if err != nil || held.Name() != "n2" {
		t.Errorf("the certificate is for %q, %v", held.Name(), err)
	}
	if _, err := nodeproto.New([]string{running.localAddress}, held.ToServers).Pods(t.Context(),
		nodeproto.PodsRequest{Node: "n2"}); err != nil {
		t.Errorf("with the new certificate: %v", err)
	}
}

// A machine whose node name another machine has taken over is rejected, although its certificate is valid for months.
func TestReplacedNodeIsDenied(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, _ := s.startServer(t)
	until(t, running, "the cluster is known", func(r state.Reader) bool { return tables.Cluster(r) != nil })
	token := s.token(t, join.TokenRequest{Role: object.RoleAgent})
	old, other := newTestNode(t, "n1"), newTestNode(t, "n1")
	stop := old.startAgent(t, running, token)
	until(t, running, "the node is Ready", nodesReady("n1"))
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	running.expireHeartbeat(t, "n1")
	until(t, running, "the node is marked unreachable", nodesReady())
	other.startAgent(t, running, token)
	until(t, running, "the new machine is Ready", nodesReady("n1"))
	for _, tc := range []struct {
		who    *testNode
		refuse bool
	}{{old, true}, {other, false}} {
		held, err := pki.OpenNodeCertificate(filepath.Join(tc.who.data, "identity"))
		if err != nil {
			t.Fatal(err)
		}
		client := nodeproto.New([]string{running.localAddress}, held.ToServers)
		request, _, err := pki.NewCSR()
		if err != nil {
			t.Fatal(err)
		}
		_, renewed := client.Renew(t.Context(), nodeproto.RenewRequest{Request: string(request)})
		_, polled := client.Pods(t.Context(), nodeproto.PodsRequest{Node: "n1"})
		for what, err := range map[string]error{"renew": renewed, "poll": polled} {
			if apierrors.IsForbidden(err) != tc.refuse || !tc.refuse && err != nil {
				t.Errorf("%s, refused %t: %v", what, tc.refuse, err)
			}
		}
	}
}

func TestEndpointsAcceptOnlyTheirCertificates(t *testing.T) {
	t.Parallel()
	s, running, victim, compromised := twoNodeCluster(t)
	stranger, err := pki.Open(t.TempDir(), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	viewer := running.ca.IssueRenewing(pki.Identity{Name: "v", Group: pki.GroupViewers})
	foreign := stranger.IssueRenewing(pki.Identity{Name: "n1", Group: pki.GroupNodes}).ClientTLS()
	foreign.RootCAs = running.ca.Pool()
	nobody := &tls.Config{RootCAs: running.ca.Pool()}
	agent, err := agentproxy.AgentAddress(running.store.View(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	agentTLS := func(config *tls.Config) *tls.Config {
		config.ServerName, config.VerifyConnection = pki.NodeHost("n1"), nil
		return config
	}
	logs := nodeproto.PathLogs + victim.Namespace + "/" + victim.Name + "/app?uid=" + string(victim.UID)
	shell := nodeproto.PathSessions + string(victim.UID) + "/exec?container=app&command=true&output=1"
	relay := nodeproto.PathRelay + agent
	server := s.token(t, join.TokenRequest{Role: object.RoleServer})
	for _, tc := range []struct {
		who, method, at, body string
		tls                   *tls.Config
		want                  int // 0 means that the connection fails
	}{
		{"nobody", "POST", running.localAddress + nodeproto.PathPods, "{}", nobody, 401},
		{"nobody", "POST", running.localAddress + nodeproto.PathRenew, "{}", nobody, 401},
		{"a viewer", "POST", running.localAddress + nodeproto.PathPods, "{}", viewer.ClientTLS(), 403},
		{"a viewer", "POST", running.localAddress + nodeproto.PathRenew, "{}", viewer.ClientTLS(), 403},
		{"a viewer", "GET", running.localAddress + "/apis/mainstay.dev/v1alpha1/jointokens", "", viewer.ClientTLS(),
			404},
		{"a node", "GET", running.localAddress + "/api/v1/secrets", "", compromised.ToServers(), 403},
		{"a node with a server's token", "POST", running.localAddress + nodeproto.PathJoin, `{"token":"` + server +
			`","node":"n9","request":"x"}`, compromised.ToServers(), 403},
		{"another cluster's node", "POST", running.localAddress + nodeproto.PathPods, "{}", foreign, 0},
		{"a node, of another's logs", "GET", agent + logs, "", agentTLS(compromised.ClientTLS()), 403},
		{"a viewer, past the server", "GET", agent + logs, "", agentTLS(viewer.ClientTLS()), 403},
		{"a node, of another's shell", "GET", agent + shell, "", agentTLS(compromised.ClientTLS()), 403},
		{"a viewer, past the server", "GET", agent + shell, "", agentTLS(viewer.ClientTLS()), 403},
		{"a node, of another's network", "POST", agent + relay, "", agentTLS(compromised.ClientTLS()), 403},
		{"a viewer, past the server", "POST", agent + relay, "", agentTLS(viewer.ClientTLS()), 403},
		{"nobody, of an agent's metrics", "GET", agent + "/metrics", "", agentTLS(nobody.Clone()), 401},
		{"a viewer, of an agent's metrics", "GET", agent + "/metrics", "", agentTLS(viewer.ClientTLS()), 200},
		{"anybody, of an agent's health", "GET", agent + "/healthz", "", agentTLS(nobody.Clone()), 200},
	} {
		t.Run(tc.who+" "+tc.at[strings.Index(tc.at, "/"):], func(t *testing.T) {
			if got, body := send(t.Context(), t, tc.method, tc.at, tc.body, tc.tls); got != tc.want {
				t.Errorf("%d, want %d: %s", got, tc.want, body)
			}
		})
	}
}

// send returns the status code and the body, or 0 and the error if there was no connection.
func send(ctx context.Context, t *testing.T, method, at, body string, config *tls.Config) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, method, "https://"+at, bytes.NewReader([]byte(body)))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}
