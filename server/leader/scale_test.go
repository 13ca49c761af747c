package leader

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/controllers/alerts"
	"github.com/mainstay-cluster/mainstay/controllers/nodelifecycle"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/features"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	scaledDeployment = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: default},
  spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}},
  spec: {containers: [{name: app, image: "web:1", resources: {requests: {cpu: 100m}}}]}}}}`
	// It has the default metric: 80% of the requested cpu.
	defaultAutoscaler = `{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler,
  metadata: {name: web, namespace: default},
  spec: {minReplicas: 3, maxReplicas: 10, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}`
)

// callAs calls an API without a network, as a member of a group.
type callAs struct {
	api   *apiserver.API
	group string
}

func (c callAs) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	leaf := &x509.Certificate{Subject: pkix.Name{CommonName: "n1", Organization: []string{c.group}}}
	r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{leaf}}}
	w := httptest.NewRecorder()
	c.api.ServeHTTP(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// runScaledCluster runs a leader with all controllers, a follower, and an agent that talks only to the follower.
func runScaledCluster(t *testing.T, host *runtimetest.Fake, dir string) (store *state.Store, stop func()) {
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level, Revision: "first", Store: "s"}}
	cluster.Name = "test"
	namespace := &corev1.Namespace{}
	namespace.Name = "default"
	store = statetest.New(t, cluster, namespace,
		plantest.Desired(t, "web.yaml", scaledDeployment).Object,
		plantest.Desired(t, "scale.yaml", defaultAutoscaler).Object)
	log := slog.New(slog.DiscardHandler)
	beats := nodelifecycle.NewHeartbeats(time.Now())
	seen := func(node string) { beats.Record(node, time.Now()) }
	d := &Runner{
		Peers:   &peers.Peers{Store: store, Log: log},
		Usage:   &usage.Table{},
		Health:  health.NewMonitor(store),
		Metrics: NewMetrics(prometheus.NewRegistry()),
	}
	d.Alerts = alerts.New(alerts.Config{Store: store, Observe: d.Health.Observe, Log: log})
	leader := apiserver.New(apiserver.Config{Store: store, Log: log, Usage: d.Usage})
	follower := apiserver.New(apiserver.Config{
		Store:           store,
		Log:             log,
		RecordHeartbeat: seen,
		Usage:           &usage.Table{},
		Leader:          func(context.Context) (string, error) { return "leader", nil },
		Peers:           callAs{leader, auth.GroupServers},
	})
	ctx, cancel := context.WithCancel(t.Context())
	g := &errgroup.Group{}
	g.Go(func() error { return leader.Run(ctx) })
	g.Go(func() error { return follower.Run(ctx) })
	g.Go(func() error {
		return node.Run(ctx, node.Config{
			Name:     "n1",
			Cluster:  cluster.Name,
			Client:   nodeproto.NewWithTransport(callAs{follower, auth.GroupNodes}, "follower"),
			Runtime:  host,
			Features: features.Config{Runtime: host}.List,
			DataDir:  dir,
			Log:      log,
		})
	})
	d.startControllers(ctx, g, beats)
	return store, func() {
		cancel()
		_ = g.Wait() // each part returns the cancellation
	}
}

// The load changes at several points of the agent's interval. All intervals are the real ones, in virtual time.
func TestAutoscalerDoublesPodsWithinThirtySeconds(t *testing.T) {
	for offset := time.Duration(0); offset < usage.ReportInterval; offset += 2 * time.Second {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			host := runtimetest.NewFake("web:1").WithHeadStart(uptime.Minimum)
			store, stop := runScaledCluster(t, host, dir)
			defer stop()
			load := func(millicores int64) {
				for pod := range state.List[*corev1.Pod](store.View(), "") {
					host.SetLoad(pod.UID, "app", runtimetest.Load{Millicores: millicores})
				}
			}
			pods := func() int { return state.Len[*corev1.Pod](store.View()) }
			time.Sleep(10 * time.Second)
			load(80)
			if time.Sleep(time.Minute + offset); pods() != 3 {
				t.Fatalf("%d Pods on target, want 3", pods())
			}
			load(160)
			doubled := time.Now()
			err := store.AwaitFor(t.Context(), 30*time.Second, func(state.Reader) bool { return pods() >= 6 })
			if err != nil || pods() != 6 {
				t.Fatalf("%d Pods after %s, want 6: %v", pods(), time.Since(doubled), err)
			}
			t.Logf("6 Pods after %s", time.Since(doubled).Round(time.Second))
		})
	}
}
