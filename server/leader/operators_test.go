package leader

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/alerts"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// watchOperators runs the triggers of all operators. Its result lists those that have woken since the last call.
func watchOperators(t *testing.T, store *state.Store) (woken func() []string) {
	r := &Runner{Peers: &peers.Peers{Store: store, Log: slog.New(slog.DiscardHandler)}}
	r.Usage, r.Alerts = &usage.Table{}, alerts.New(alerts.Config{})
	r.Metrics = NewMetrics(prometheus.NewRegistry())
	r.Issuers.CANetwork = func(*object.CertificatesSpec) netguard.Rule { return netguard.Rule{} }
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })
	var mu sync.Mutex
	names := map[string]bool{}
	for _, o := range r.operators() {
		o.Next = func(state.Reader, state.Key, time.Time) engine.Task {
			mu.Lock()
			defer mu.Unlock()
			names[o.Name] = true
			return engine.Task{}
		}
		running.Go(func() { _ = o.Run(ctx, store, r.Log) })
	}
	return func() []string {
		time.Sleep(time.Hour)
		mu.Lock()
		defer mu.Unlock()
		defer clear(names)
		return slices.Sorted(maps.Keys(names))
	}
}

func TestOperatorsWakeOnlyForWhatTheyRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		meta := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "shop", Name: name} }
		cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
		cluster.Name = "c"
		cluster.Spec.Alerts = &object.AlertsSpec{Receivers: []object.AlertReceiver{{Name: "ops"}}}
		issuer := &certapi.Issuer{ObjectMeta: meta("ca")}
		issuer.Spec.CA = &certapi.CAIssuer{SecretName: "ca-key"}
		declared := &certapi.ManagedCertificate{ObjectMeta: meta("web")}
		declared.Spec.SecretName, declared.Spec.IssuerRef.Name = "web-tls", "ca"
		vault := &esapi.SecretStore{ObjectMeta: meta("vault")}
		vault.Spec.Provider.Vault = &esapi.VaultProvider{}
		vault.Spec.Provider.Vault.Auth.TokenSecretRef = &object.SecretKeyRef{Name: "token"}
		external := &esapi.ExternalSecret{ObjectMeta: meta("db")}
		external.Spec.SecretStoreRef.Name, external.Spec.Target.Name = "vault", "db"
		store := statetest.New(t, cluster)
		statetest.Put(t, store, issuer, declared, vault, external, &object.Certificate{ObjectMeta: meta("blog-tls")})
		statetest.Put(t, store, &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: meta("blog")})

		woken := watchOperators(t, store)
		if got := woken(); len(got) != 11 {
			t.Fatalf("a new term wakes %q, want all", got)
		}
		for _, tc := range []struct {
			write object.Object
			want  []string
		}{
			{&corev1.Pod{ObjectMeta: meta("web")}, nil},
			{&corev1.Event{ObjectMeta: meta("web")}, nil},
			{&corev1.Secret{ObjectMeta: meta("other")}, nil},
			{&corev1.ConfigMap{ObjectMeta: meta("other")}, nil},
			{&object.Backup{ObjectMeta: meta("data")}, nil},
			{&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}, nil},
			{&corev1.Secret{ObjectMeta: meta("db")}, []string{"externalsecret"}},
			{&corev1.Secret{ObjectMeta: meta("token")}, []string{"externalsecret"}},
			{&corev1.Secret{ObjectMeta: meta("web-tls")}, []string{"declared certificate"}},
			{&corev1.Secret{ObjectMeta: meta("ca-key")}, []string{"declared certificate", "issuer"}},
			{&object.CertificateAccount{ObjectMeta: metav1.ObjectMeta{Name: "a"}}, []string{"implied certificate"}},
			{&object.Machine{ObjectMeta: metav1.ObjectMeta{Name: "m1"}}, []string{"nodepools"}},
			{&autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: meta("web")}, []string{"autoscaler"}},
			{&vpaapi.VerticalPodAutoscaler{ObjectMeta: meta("web")}, []string{"vertical-autoscaler"}},
		} {
			statetest.Put(t, store, tc.write)
			if got := woken(); !slices.Equal(got, tc.want) {
				t.Errorf("%T %s wakes %q, want %q", tc.write, tc.write.GetName(), got, tc.want)
			}
		}
	})
}
