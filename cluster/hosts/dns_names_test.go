package hosts

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func cluster() *object.Cluster {
	c := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
	c.Status.Level = object.Level
	return c
}

func node(name, address string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	n.Spec.PodCIDR = "10.244.0.0/24"
	n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
	return n
}

// ingressTo returns an Ingress that routes one path of a host to a Service.
func ingressTo(host, path, service string) *networkingv1.Ingress {
	ing := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: service}}
	backend := networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: service}}
	backend.Service.Port.Number = 80
	rule := networkingv1.IngressRule{Host: host}
	rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{{
		Path:     path,
		PathType: new(networkingv1.PathTypePrefix),
		Backend:  backend,
	}}}
	ing.Spec.Rules = []networkingv1.IngressRule{rule}
	return ing
}

func TestDNSNamesListBackendsAndProblems(t *testing.T) {
	web := ingressTo("shop.example.com", "/", "web")
	web.Spec.TLS = []networkingv1.IngressTLS{{SecretName: "certificate"}}
	api := ingressTo("shop.example.com", "/api", "api")
	api.Annotations = map[string]string{dnsTTLAnnotation: "5m", dnsTargetAnnotation: "edge.example.com"}
	balancer := &corev1.Service{ObjectMeta: metav1.ObjectMeta{
		Namespace:   "shop",
		Name:        "mail",
		Annotations: map[string]string{dnsNameAnnotation: "mail.example.com."},
	}}
	balancer.Spec.Type = corev1.ServiceTypeLoadBalancer
	balancer.Spec.Ports = []corev1.ServicePort{{Port: 25}}
	balancer.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.9"}}
	view := statetest.New(t, cluster(), node("a", "192.0.2.1"), web, api, balancer).View()
	got, err := json.MarshalIndent(DNSNames(view, time.Now()), "", " ")
	if err != nil {
		t.Fatal(err)
	}
	const want = `[
 {
  "name": "mail.example.com",
  "addresses": [
   "192.0.2.9"
  ],
  "ttl": 60,
  "leads": [
   {
    "services": [
     "shop/mail:25"
    ],
    "from": {
     "kind": "Service",
     "namespace": "shop",
     "name": "mail"
    }
   }
  ]
 },
 {
  "name": "shop.example.com",
  "addresses": [
   "edge.example.com"
  ],
  "ttl": 300,
  "leads": [
   {
    "path": "/api",
    "services": [
     "shop/api:80"
    ],
    "from": {
     "kind": "Ingress",
     "namespace": "shop",
     "name": "api"
    }
   },
   {
    "path": "/",
    "services": [
     "shop/web:80"
    ],
    "from": {
     "kind": "Ingress",
     "namespace": "shop",
     "name": "web"
    }
   }
  ],
  "certificate": {
   "secret": "shop/certificate",
   "problem": "the Secret does not exist"
  }
 }
]`
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Error(diff)
	}
}

func TestDNSNamesIncludeTLSOnlyHost(t *testing.T) {
	ing := ingressTo("", "/", "web")
	ing.Annotations = map[string]string{dnsTTLAnnotation: "5"}
	ing.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{"shop.example.com"}, SecretName: "tls"}}
	names := DNSNames(statetest.New(t, cluster(), ing).View(), time.Now())
	got := names[len(names)-1]
	if got.Name != "shop.example.com" || got.TTL != 5 || len(got.Targets) != 1 || got.Certificate == nil {
		t.Errorf("the names are %+v", names)
	}
}

func TestP11DNSNamesHideEncryptedPath(t *testing.T) {
	ing := ingressTo("shop.example.com", "/hook/canary", "web")
	ing.Annotations = map[string]string{
		object.EncryptedAnnotation: `{"spec": {"rules": {"0": {"http": {"paths": {"0": {"path": "digest"}}}}}}}`,
	}
	names := DNSNames(statetest.New(t, cluster(), ing).View(), time.Now())
	if len(names) != 1 || names[0].Targets[0].Path != "(hidden)" {
		t.Errorf("the names are %+v", names)
	}
}
