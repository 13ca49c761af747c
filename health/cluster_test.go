package health

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func nodeIsLost(node *corev1.Node) {
	node.Status.Conditions[0].Status, node.Status.Conditions[0].Message = corev1.ConditionUnknown, "no heartbeat"
}

func TestP15LostNodeDegradesTheClusterAndExplainsItsPods(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		change(s, "n2", nodeIsLost)
		s.expect(Degraded, "node n2 is NotReady: no heartbeat")
		s.setPods(podIsNotReady, "web-0", "web-1")
		s.expect(Down, "shop.example.com is down → ReplicaSet shop/web has 0 of 2 Pods ready → "+
			"Pod web-0 is on node n2 → node n2 is NotReady: no heartbeat")
	})
}

func TestDrainedNodeMayBeSwitchedOff(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		s.create(readyNode("n3"))
		change(s, "n3", func(node *corev1.Node) {
			node.Spec.Unschedulable = true
			node.Spec.Taints = []corev1.Taint{{Key: "repair", Effect: corev1.TaintEffectNoExecute}}
			nodeIsLost(node)
		})
		s.expect(Healthy, "node n3 is drained and not Ready")
	})
}

func TestP15HostOfAServiceThatSelectsNothingIsDown(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		typo := &corev1.Service{ObjectMeta: inShop("typo")}
		typo.Spec.Selector = map[string]string{"app": "wbe"}
		s.create(typo)
		s.expect(Degraded, "Service shop/typo selects no workload")
		if !s.report().Findings[0].Advisory {
			t.Error("a Service that nothing uses counts as an outage")
		}
		change(s, "site", func(site *networkingv1.Ingress) { site.Spec = siteFor("typo").Spec })
		s.expect(Down, "shop.example.com is down → Service shop/typo selects no workload")

		s.addApp("wbe", 1, corev1.PodSpec{})
		s.expectState(Progressing)
		time.Sleep(endpointGrace)
		s.expect(Down, "shop.example.com is down → "+
			"Service shop/typo has no endpoints: no running Pod has both its labels and its target ports")
	})
}

// After a rebuild, the Pods of a Job have no owner for as long as the Job waits to start.
func TestP15ServiceOfAJobRaisesNoAlarmInARebuild(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		pod := &corev1.Pod{ObjectMeta: inShop("migrate-fk9np")}
		pod.Labels = map[string]string{"app": "migrate", object.JobHashLabel: "1"}
		pod.Spec.NodeName, pod.Status.Phase = "n1", corev1.PodSucceeded
		service := &corev1.Service{ObjectMeta: inShop("migrate")}
		service.Spec.Selector = map[string]string{"app": "migrate"}
		s.create(pod)
		s.create(service)
		time.Sleep(2 * endpointGrace)
		s.expectState(Healthy)
	})
}

func selfSigned(t *testing.T, host string, lifetime time.Duration) map[string][]byte {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		DNSNames:     []string{host},
		NotBefore:    time.Now(),
		NotAfter:     time.Now().Add(lifetime),
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return map[string][]byte{
		corev1.TLSCertKey:       pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		corev1.TLSPrivateKeyKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}
}

func TestCertificateIsReportedBeforeItExpires(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		const host = "shop.example.com"
		change(s, "site", func(site *networkingv1.Ingress) {
			site.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{host}, SecretName: "tls"}}
		})
		s.expect(Degraded, "the certificate of shop.example.com is missing")
		s.create(&corev1.Secret{ObjectMeta: inShop("tls"), Data: selfSigned(t, host, 90*day)})
		time.Sleep(75 * day)
		s.expect(Healthy)
		time.Sleep(day)
		s.expect(Degraded, "the certificate of shop.example.com expires on 31 March 2000")
		time.Sleep(15 * day)
		s.expect(Down, "the certificate of shop.example.com is invalid: it expired on 31 March 2000")
		renewed := selfSigned(t, host, day)
		change(s, "tls", func(secret *corev1.Secret) { secret.Data = renewed })
		s.expect(Healthy)
	})
}

func TestRepositoryCountsOnceItHasBeenUnreadableForAWhile(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		change(s, "prod", func(c *object.Cluster) { c.Status.Error, c.Status.ErrorAt = "timeout", new(metav1.Now()) })
		s.expect(Healthy)
		time.Sleep(fetchGrace)
		s.expect(Degraded, "the repository cannot be read: timeout")
	})
}

func TestRejectedCommitCountsWhileItIsTheHead(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		rejected := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "abcdef0"}}
		rejected.Spec.Commit, rejected.Status.Phase = "abcdef012345", object.RevisionRejected
		s.create(rejected)
		change(s, "prod", func(c *object.Cluster) { c.Status.Head = rejected.Spec.Commit })
		s.expect(Degraded, "commit abcdef0, the head of the branch, was rejected")
		change(s, "prod", func(c *object.Cluster) { c.Status.Head = "next" })
		s.expect(Healthy)
	})
}

func TestUserTokenIsReportedUntilItIsRenewed(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		issue := func(id, user string, lifetime time.Duration) {
			spec := object.UserTokenSpec{User: user, Expires: metav1.NewTime(time.Now().Add(lifetime))}
			s.create(&object.UserToken{ObjectMeta: metav1.ObjectMeta{Name: id}, Spec: spec})
		}
		issue("a", "ada", 30*day)
		issue("b", "guest", day)
		s.expect(Healthy)
		time.Sleep(24 * day)
		s.expect(Degraded, "the token of user ada expires on 31 January 2000")
		issue("c", "ada", 30*day)
		s.expect(Healthy)
	})
}

func TestForgeProblems(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		forge Forge
		want  string
	}{
		"works":           {Forge{}, ""},
		"one failure":     {Forge{Problem: "502", FailingSince: now}, ""},
		"keeps failing":   {Forge{Problem: "401", FailingSince: now.Add(-forgeGrace)}, reasonForgeFailing},
		"token of a year": {Forge{TokenSeen: now, TokenExpires: now.Add(365 * day)}, ""},
		"token expires":   {Forge{TokenSeen: now, TokenExpires: now.Add(3 * day)}, reasonCredentialExpiring},
		"rotated hourly":  {Forge{TokenSeen: now, TokenExpires: now.Add(time.Hour)}, ""},
	} {
		got := ""
		for _, check := range JudgeForge(tc.forge, nil, now) {
			got = check.Reason
		}
		if got != tc.want {
			t.Errorf("%s: the reason is %q, want %q", name, got, tc.want)
		}
	}
}

func TestP15HostIsDownWithoutAReadyRouter(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		edge := readyNode("edge")
		edge.Labels = map[string]string{"role": "edge"}
		s.create(edge)
		change(s, "prod", func(c *object.Cluster) { c.Spec.Router = &object.RouterSpec{NodeSelector: edge.Labels} })
		s.expect(Healthy)
		change(s, "edge", nodeIsLost)
		s.expect(Down, "shop.example.com is down → no node with a router is Ready → "+
			"node edge is NotReady: no heartbeat")
	})
}

func TestNodeWarningDoesNotCountAsFlapping(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		for _, status := range []corev1.ConditionStatus{"False", "True", "False", "True"} {
			change(s, "n2", func(node *corev1.Node) {
				engine := corev1.NodeCondition{Type: "EngineResponsive", Status: status}
				node.Status.Conditions = append(readyNode("").Status.Conditions, engine)
			})
			s.report()
		}
		s.expect(Healthy)
	})
}

func TestDiskThatBuildsFillDoesNotCountAsFlapping(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		for _, status := range []corev1.ConditionStatus{"True", "False", "True", "False"} {
			change(s, "n2", func(node *corev1.Node) {
				disk := corev1.NodeCondition{Type: corev1.NodeDiskPressure, Status: status}
				node.Status.Conditions = append(readyNode("").Status.Conditions, disk)
			})
			s.report()
		}
		s.expect(Healthy)
	})
}

func TestP15RefusedNodeDegradesTheClusterUntilItGivesUp(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		node := &object.RefusedNode{Name: "n3", ID: "repo-0123456789", At: metav1.Now()}
		change(s, "prod", func(c *object.Cluster) { c.Status.RefusedNode = node })
		s.expectState(Degraded)
		if finding := s.report().Findings[0]; finding.Advisory || !strings.Contains(fmt.Sprint(finding), "spec.id") {
			t.Errorf("finding = %+v, want a failure with the remedy", finding)
		}
		time.Sleep(object.RefusedNodeTTL)
		s.expectState(Healthy)
	})
}
