package alerts

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// token is part of every address.
const token = "s3cret"

// fixture is a cluster and its receivers, in virtual time. A receiver's name is also its host name.
type fixture struct {
	t       *testing.T
	store   *state.Store
	dataDir string
	hooks   []Webhook
	service *Service
	stop    func()

	mu         sync.Mutex
	checks     *health.Checks
	observed   []health.Check
	log        strings.Builder
	responses  map[string]string   // by host: the status line and headers; "" is 200 OK
	hang       chan struct{}       // if not nil, responses wait until it is closed
	requests   map[string][][]byte // by host: the accepted bodies
	leaderless bool
	outranked  bool // another survivor has an earlier name
}

// inCluster runs a test with a leader that has these settings.
func inCluster(t *testing.T, spec object.AlertsSpec, test func(f *fixture)) {
	dataDir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "prod"}}
		cluster.Spec.Alerts, cluster.Status.Level = &spec, object.Level
		secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "urls"}}
		secret.Data = map[string][]byte{}
		for _, name := range []string{"ops", "team", "heartbeat"} {
			secret.Data[name] = []byte("http://" + name + "/" + token)
		}
		f := &fixture{t: t, store: statetest.New(t, cluster, secret), dataDir: dataDir}
		f.responses, f.requests = map[string]string{}, map[string][][]byte{}
		f.set()
		f.start()
		defer func() { f.stop() }()
		test(f)
	})
}

func addressOf(name string) object.SecretKeyRef {
	return object.SecretKeyRef{Namespace: "default", Name: "urls", Key: name}
}

func jsonReceiver(name string) object.AlertReceiver {
	return object.AlertReceiver{Name: name, Type: object.ReceiverJSON, SecretRef: addressOf(name)}
}

func sendTo(receivers ...object.AlertReceiver) object.AlertsSpec {
	return object.AlertsSpec{Receivers: receivers}
}

// start starts a process that remembers nothing.
func (f *fixture) start() {
	service := New(Config{
		Store:    f.store,
		Checks:   func() *health.Checks { return locked(f, &f.checks) },
		Observe:  func(_ string, checks []health.Check) { f.change(func() { f.observed = checks }) },
		Servers:  f,
		Webhooks: f.hooks,
		Dial:     f.dial,
		DataDir:  f.dataDir,
		Log:      slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	for _, o := range service.Operators() {
		running.Go(func() { o.Run(ctx, f.store, service.Log) })
	}
	running.Go(func() { service.Run(ctx) })
	f.service, f.stop = service, func() { cancel(); running.Wait() }
	f.wait(stepInterval / 2) // so that the test never acts at the same instant as a worker
}

func (f *fixture) restart() {
	f.stop()
	f.start()
}

func (f *fixture) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func locked[T any](f *fixture, field *T) T {
	f.mu.Lock()
	defer f.mu.Unlock()
	return *field
}

// set replaces the cluster's health.
func (f *fixture) set(checks ...health.Check) {
	f.change(func() { f.checks = health.NewChecks("prod", time.Now(), checks...) })
}

func (f *fixture) respond(host, response string) { f.change(func() { f.responses[host] = response }) }

func (f *fixture) configure(change func(*object.AlertsSpec)) {
	statetest.Update(f.t, f.store, func(tx *state.Txn) {
		cluster := tables.Cluster(tx).DeepCopy()
		change(cluster.Spec.Alerts)
		tx.Update(cluster)
	})
}

func (f *fixture) Write(line []byte) (int, error) {
	f.change(func() { f.log.Write(line) })
	return len(line), nil
}

func (f *fixture) ConfirmLeadership(context.Context) error {
	if !f.HasLeader() {
		return state.ErrNotLeader
	}
	return nil
}

func (f *fixture) HasLeader() bool                      { return !locked(f, &f.leaderless) }
func (f *fixture) IsFirstSurvivor(context.Context) bool { return !locked(f, &f.outranked) }

func (f *fixture) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go f.serve(server)
	return client, nil
}

func (f *fixture) serve(conn net.Conn) {
	defer conn.Close()
	req, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	body, _ := io.ReadAll(req.Body)
	var response string
	f.change(func() {
		if response = f.responses[req.Host]; response == "" {
			response = "200 OK"
			f.requests[req.Host] = append(f.requests[req.Host], body)
		}
	})
	if hang := locked(f, &f.hang); hang != nil {
		<-hang
	}
	fmt.Fprintf(conn, "HTTP/1.1 %s\r\nContent-Length: 0\r\n\r\n", response)
}

// take returns the bodies that a receiver has accepted since the last call.
func (f *fixture) take(host string) (bodies [][]byte) {
	f.change(func() { bodies, f.requests[host] = f.requests[host], nil })
	return bodies
}

func (f *fixture) payloads(host string) (payloads []receiver.Payload) {
	for _, body := range f.take(host) {
		var p receiver.Payload
		if err := json.Unmarshal(body, &p); err != nil {
			f.t.Fatal(err)
		}
		payloads = append(payloads, p)
	}
	return payloads
}

// expect checks what a receiver has been told since the last call, as "STATUS SEVERITY: CAUSE".
func (f *fixture) expect(host string, want ...string) (alerts []receiver.PayloadAlert) {
	f.t.Helper()
	var got []string
	for _, p := range f.payloads(host) {
		alerts = slices.Concat(alerts, p.Alerts)
	}
	for _, a := range alerts {
		got = append(got, a.Status+" "+a.Severity+": "+a.Cause)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Fatalf("%s at %s (-want +got):\n%s", host, time.Now().UTC().Format(time.TimeOnly), diff)
	}
	return alerts
}

// ref parses "NAMESPACE/NAME" as a Deployment, and "NAME" as a Node.
func ref(name string) health.Ref {
	if namespace, name, ok := strings.Cut(name, "/"); ok {
		return health.Ref{Kind: "Deployment", Namespace: namespace, Name: name}
	}
	return health.Ref{Kind: "Node", Name: name}
}

// check returns a check whose text is its name.
func check(name string, s health.State, dependsOn ...string) health.Check {
	c := checkOf(ref(name), s, name)
	for _, other := range dependsOn {
		c.DependsOn = append(c.DependsOn, ref(other))
	}
	return c
}

func checkOf(subject health.Ref, s health.State, text string) health.Check {
	return health.Check{Subject: subject, State: s, Reason: "Broken", Steps: []health.Step{{Ref: subject, Text: text}}}
}
