package health

import (
	"testing"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
)

func readyBecause(reason string) []metav1.Condition {
	ready := metav1.Condition{Type: addon.ConditionReady, Status: metav1.ConditionTrue, Reason: reason}
	ready.ObservedGeneration = 1
	return []metav1.Condition{ready}
}

// expectAfter also lets the Monitor see each minute in between, as Run does.
func (s *shop) expectAfter(d time.Duration, want State, causes ...string) {
	s.t.Helper()
	for range d / time.Minute {
		s.report()
		time.Sleep(time.Minute)
	}
	s.expect(want, causes...)
}

// refreshedSecret returns an ExternalSecret that has just been refreshed, and is due each hour.
func refreshedSecret() *esapi.ExternalSecret {
	e := &esapi.ExternalSecret{ObjectMeta: inShop("db")}
	e.Spec.RefreshPolicy, e.Spec.RefreshInterval = esapi.RefreshPeriodic, &metav1.Duration{Duration: time.Hour}
	e.Status.Conditions, e.Status.RefreshTime = readyBecause(esapi.ReasonSecretSynced), new(metav1.Now())
	return e
}

const secretIsOverdue = "the refresh of ExternalSecret shop/db is overdue"

func TestP15ExternalSecretThatIsNotRefreshedIsReported(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.create(refreshedSecret())
		s.expectAfter(69*time.Minute, Healthy)
		s.expectAfter(time.Minute, Degraded, secretIsOverdue)
		change(s, "db", func(e *esapi.ExternalSecret) { e.Status.RefreshTime = new(metav1.Now()) })
		s.expect(Healthy)

		time.Sleep(day) // all servers are down
		s.monitor = NewMonitor(s.store)
		s.expectAfter(9*time.Minute, Healthy)
		s.expectAfter(time.Minute, Degraded, secretIsOverdue)
	})
}

func TestP15ExternalSecretIsOverdueOnlyIfARefreshIsPromised(t *testing.T) {
	type secret = esapi.ExternalSecret
	for name, tc := range map[string]struct {
		edit      func(*secret)
		isOverdue bool
	}{
		"never fetched": {func(e *secret) { e.Status = esapi.ExternalSecretStatus{} }, true},
		"edited":        {func(e *secret) { e.Status.Conditions[0].ObservedGeneration = 0 }, true},
		"no interval":   {func(e *secret) { e.Spec.RefreshInterval.Duration = 0 }, false},
		"created once":  {func(e *secret) { e.Spec.RefreshPolicy = esapi.RefreshCreatedOnce }, false},
		"immutable":     {func(e *secret) { e.Spec.Target.Immutable = true }, false},
		"declared":      {func(e *secret) { e.Status.Conditions = readyBecause(esapi.ReasonSecretDeclared) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inShopTest(t, func(t *testing.T, s *shop) {
				e := refreshedSecret()
				tc.edit(e)
				s.create(e)
				if tc.isOverdue {
					s.expectAfter(10*time.Minute, Degraded, secretIsOverdue)
				} else {
					s.expectAfter(2*time.Hour, Healthy)
				}
			})
		})
	}
}

func TestNothingIsDueDuringARebuild(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		recovering := []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}}
		change(s, "prod", func(c *object.Cluster) { c.Status.Conditions = recovering })
		s.create(refreshedSecret())
		s.expectAfter(2*time.Hour, Progressing, "the cluster is being rebuilt")
		change(s, "prod", func(c *object.Cluster) { c.Status.Conditions = nil })
		s.expectAfter(9*time.Minute, Healthy)
		s.expectAfter(time.Minute, Degraded, secretIsOverdue)
	})
}

func TestP15CertificateThatIsNotRenewedIsReportedBeforeItExpires(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		c := &certapi.ManagedCertificate{ObjectMeta: inShop("db")}
		c.Status.Conditions = readyBecause("Ready")
		c.Status.RenewalTime = new(metav1.NewTime(time.Now().Add(2 * time.Hour)))
		c.Status.NotAfter = new(metav1.NewTime(time.Now().Add(3 * time.Hour)))
		s.create(c)
		s.expectAfter(149*time.Minute, Healthy)
		s.expectAfter(time.Minute, Degraded, "the renewal of Certificate shop/db is overdue")
		s.expectAfter(30*time.Minute, Degraded, "Certificate shop/db has expired without a renewal")
		if s.report().Findings[0].Advisory {
			t.Error("an expired certificate is only advisory")
		}
	})
}

func TestP15AutoscalerWithoutMetricsIsReported(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		inactive := func(reason string) func(*autoscalingv2.HorizontalPodAutoscaler) {
			return func(a *autoscalingv2.HorizontalPodAutoscaler) {
				a.Status.Conditions = []autoscalingv2.HorizontalPodAutoscalerCondition{{
					Type:               autoscalingv2.ScalingActive,
					Status:             corev1.ConditionFalse,
					Reason:             reason,
					Message:            "no response within 5s",
					LastTransitionTime: metav1.Now(),
				}}
			}
		}
		s.create(&autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: inShop("web")})
		change(s, "web", inactive("ScalingDisabled"))
		s.expectAfter(time.Hour, Healthy)
		change(s, "web", inactive("FailedGetPodsMetric"))
		s.expectAfter(9*time.Minute, Healthy)
		s.expectAfter(time.Minute, Degraded, "HorizontalPodAutoscaler shop/web has no metrics: no response within 5s")
	})
}

func TestP15NodeCertificateThatIsNotRenewedIsReported(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		change(s, "n1", reporting("CertificateExpiring", "the agent's certificate expires"))
		s.expect(Degraded, "on node n1, the agent's certificate expires")
	})
}
