package server

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// alertSink receives webhooks and alerts on loopback.
type alertSink struct {
	*httptest.Server
	isDown atomic.Bool

	mu     sync.Mutex
	bodies map[string][]string // by path
}

func newAlertSink(t *testing.T) *alertSink {
	s := &alertSink{bodies: map[string][]string{}}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || s.isDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if !slices.Contains(s.bodies[r.URL.Path], string(body)) {
			s.bodies[r.URL.Path] = append(s.bodies[r.URL.Path], string(body))
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// at returns the bodies that were sent to a path, without repeats. A stall or an election can cause one, and other
// messages may arrive before it.
func (s *alertSink) at(path string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.bodies[path])
}

// statuses returns the statuses of the alerts about a subject that the receiver of alertFiles has got.
func (s *alertSink) statuses(t *testing.T, subject string) (statuses []string) {
	for _, body := range s.at("/json") {
		var p receiver.Payload
		must(t, json.Unmarshal([]byte(body), &p))
		for _, a := range p.Alerts {
			if a.Subject == subject {
				statuses = append(statuses, a.Status)
			}
		}
	}
	return statuses
}

func (s *alertSink) await(t *testing.T, subject string, want ...string) {
	t.Helper()
	eventually(t, fmt.Sprint(subject, " is ", want), func() bool { return len(s.statuses(t, subject)) >= len(want) })
	if got := s.statuses(t, subject); !slices.Equal(got, want) {
		t.Fatalf("alerts about %s: %v, want %v", subject, got, want)
	}
}

// alertFiles declares the json receiver ops.
func (s *alertSink) alertFiles(fireAfter string) map[string]string {
	const cluster = `{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: prod}, spec: {alerts: {
  fireAfter: %s, resolveAfter: 0s, receivers: [{name: ops, type: json, secretRef: {name: ops}}]}}}`
	const secret = `{apiVersion: v1, kind: Secret, metadata: {name: ops}, stringData: {url: "%s/json"}}`
	return map[string]string{
		"mainstay.yaml": fmt.Sprintf(cluster, fireAfter),
		"secret.yaml":   fmt.Sprintf(secret, s.URL),
	}
}

func hasAlertRecord(wanted func(object.AlertRecordSpec) bool) func(state.Reader) bool {
	return func(r state.Reader) bool {
		record, ok := state.Get[*object.AlertRecord](r, state.Key{Name: "ops"})
		return ok && wanted(record.Spec)
	}
}

func TestAlertSurvivesChangesOfLeader(t *testing.T) {
	t.Parallel()
	sink := newAlertSink(t)
	c := newThreeServers(t, sink.alertFiles("24h"))
	write := func(change func(tx *state.Txn)) {
		retry(t, func() error {
			_, err := c.servers[c.leader(t)].store.Update(t.Context(), func(tx *state.Txn) error {
				change(tx)
				return nil
			})
			return err
		})
	}
	changeLeaderOnce := func(what string, holds func(object.AlertRecordSpec) bool) {
		leader := c.leader(t)
		until(t, c.servers[leader], what, hasAlertRecord(holds))
		c.makeLeader(t, (leader+1)%len(c.servers))
	}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionFalse}}
	write(func(tx *state.Txn) {
		if _, exists := state.Get[*corev1.Node](tx, state.KeyOf(node)); !exists {
			tx.Create(node.DeepCopy())
		}
	})
	changeLeaderOnce("the alert is pending", func(r object.AlertRecordSpec) bool { return len(r.Pending) > 0 })

	sink.isDown.Store(true)
	c.fixtures[0].commit(t, sink.alertFiles("0s"))
	changeLeaderOnce("the alert is undelivered", func(r object.AlertRecordSpec) bool { return r.Sending > 0 })

	sink.isDown.Store(false)
	sink.await(t, "Node n1", "firing")
	changeLeaderOnce("the alert is firing", func(r object.AlertRecordSpec) bool { return len(r.Firing) > 0 })

	_, followers := c.followers(t)
	retry(t, func() error {
		results, err := c.fixtures[followers[0]].admin().TestAlerts(t.Context(), "ops")
		if err == nil && results[0].Error != "" {
			err = fmt.Errorf("the test alert failed: %v", results)
		}
		return err
	})
	write(func(tx *state.Txn) {
		if stored, exists := state.Get[*corev1.Node](tx, state.KeyOf(node)); exists {
			tx.Delete(stored)
		}
	})
	sink.await(t, "Node n1", "firing", "resolved")
}

func TestP11AlertsOmitContainerOutput(t *testing.T) {
	t.Parallel()
	sink := newAlertSink(t)
	files := sink.alertFiles("24h")
	// The Pod is not restarted, so its alert is the same whenever it fires.
	files["task.yaml"] = `{apiVersion: v1, kind: Pod, metadata: {name: task},
  spec: {restartPolicy: Never, containers: [{name: app, image: "hello:1.0"}]}}`
	f := newFixture(t, files)
	f.host.Behave(func(runtime.ContainerConfig) runtimetest.Behaviour {
		return runtimetest.Behaviour{Exits: true, ExitCode: 3, Message: "hunter2", Output: "hunter2\n"}
	})
	hooks := filepath.Join(t.TempDir(), "webhooks")
	lines := "slack URL/slack\nslack URL/quiet alerts=false\njson URL/commits key\njson URL/both key alerts=true\n"
	must(t, os.WriteFile(hooks, []byte(strings.ReplaceAll(lines, "URL", sink.URL)), 0o600))
	f.configure = func(cfg *Config) { cfg.Webhooks = hooks }
	running, _ := f.startUp(t)
	until(t, running, "the Pod has failed, and has the output in its status", func(r state.Reader) bool {
		pod, ok := state.Get[*corev1.Pod](r, state.Key{Namespace: "default", Name: "task"})
		return ok && pod.Status.Phase == corev1.PodFailed && strings.Contains(pod.Status.String(), "hunter2")
	})
	f.commit(t, sink.alertFiles("0s"))
	for _, path := range []string{"/json", "/slack", "/both"} {
		got := func() string { return strings.Join(sink.at(path), "") }
		const cause = "Pod task has failed: container app exited with code 3"
		eventually(t, "an alert at "+path, func() bool { return strings.Contains(got(), cause) })
		if strings.Contains(got(), "hunter2") {
			t.Errorf("%s got the container's output: %s", path, got())
		}
	}
	status, err := f.admin().Alerts(t.Context())
	if err != nil || len(status.Receivers) != 3 {
		t.Errorf("receivers %+v, %v; want none for /quiet and /commits", status.Receivers, err)
	}
}

func TestAlertHostsLimitReceiversInGit(t *testing.T) {
	t.Parallel()
	for name, configure := range map[string]func(*Config){
		"another port is listed": func(cfg *Config) { cfg.AlertHosts = []string{"127.0.0.1:1"} },
		"a minimum policy":       func(cfg *Config) { cfg.Minimum.PodSecurity = "baseline" },
	} {
		sink := newAlertSink(t)
		var cfg Config
		configure(&cfg)
		hosts, err := cfg.alertHosts()
		must(t, err)
		s := &server{store: statetest.New(t), alertHosts: hosts}
		_, err = s.dialReceiver(t.Context(), "tcp", sink.Listener.Addr().String())
		if !strings.Contains(fmt.Sprint(err), "add it to --alert-hosts") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
