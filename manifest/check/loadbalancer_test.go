package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func balancer(name string, port int, spec string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Service
metadata: {name: %s}
spec:
  type: LoadBalancer
  %s
  ports:
  - port: %d
`, name, spec, port)
}

func clusterWith(addresses string) string {
	return "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: c}\n" +
		"spec: {loadBalancer: {addresses: [" + addresses + "]}}\n"
}

func ingressOf(class string) string {
	return `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: site}
spec:
  ingressClassName: ` + class + `
  defaultBackend: {service: {name: a, port: {number: 80}}}
`
}

func TestLoadBalancerPortConflictsAreNoted(t *testing.T) {
	const hostPort = `apiVersion: v1
kind: Pod
metadata: {name: proxy}
spec:
  containers:
  - name: app
    image: nginx
    ports: [{containerPort: 80, hostPort: 80}]
`
	for name, tc := range map[string]struct {
		files map[string]string
		want  string // the prefix of the only note and, after "…", a substring of it; "" for no note
	}{
		"one Service": {map[string]string{"a.yaml": balancer("a", 80, "")}, ""},
		"two Services": {
			map[string]string{"b.yaml": balancer("b", 80, ""), "c.yaml": balancer("a", 80, "")},
			"b.yaml:8:5: Service default/b: spec.ports[0].port: port 80/TCP…Service default/a at c.yaml:1",
		},
		"two Services, each with an address": {
			map[string]string{
				"a.yaml": balancer("a", 80, ""), "b.yaml": balancer("b", 80, ""),
				"mainstay.yaml": clusterWith("192.0.2.0/28"),
			},
			"",
		},
		"two Services that want no address": {
			map[string]string{
				"a.yaml":        balancer("a", 80, "loadBalancerClass: mainstay.dev/nodes"),
				"b.yaml":        balancer("b", 80, "loadBalancerClass: mainstay.dev/nodes"),
				"mainstay.yaml": clusterWith("192.0.2.0/28"),
			},
			"b.yaml:8:5: Service default/b…Service default/a at a.yaml:1",
		},
		"a host port": {
			map[string]string{"a.yaml": balancer("a", 80, ""), "b.yaml": hostPort},
			"a.yaml:8:5: Service default/a…Pod default/proxy at b.yaml:1",
		},
		"an Ingress": {
			map[string]string{"a.yaml": balancer("a", 80, ""), "b.yaml": ingressOf("mainstay")},
			"a.yaml:8:5: Service default/a…Ingress default/site at b.yaml:1",
		},
		"an Ingress without TLS": {
			map[string]string{
				"a.yaml": balancer("a", 443, ""),
				"b.yaml": strings.Replace(ingressOf("mainstay"), "80", "443", 1),
			},
			"",
		},
		"an Ingress of another controller": {
			map[string]string{"a.yaml": balancer("a", 80, ""), "b.yaml": ingressOf("other") + `---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: other}
spec: {controller: example.com/other}
`},
			"b.yaml:5:3: Ingress default/site…is left to example.com/other",
		},
		"a class of somebody else": {
			map[string]string{"a.yaml": balancer("a", 80, "loadBalancerClass: service.k8s.aws/nlb")},
			"a.yaml:6:3: Service default/a: spec.loadBalancerClass…service.k8s.aws/nlb",
		},
	} {
		t.Run(name, func(t *testing.T) {
			set, problems := loadtest.Load(t, tc.files)
			if len(problems) > 0 {
				t.Fatalf("problems %q", problems)
			}
			begin, part, _ := strings.Cut(tc.want, "…")
			var got []string
			for _, note := range set.Notes {
				got = append(got, note.String())
			}
			text := strings.Join(got, "\n")
			fits := strings.HasPrefix(text, begin) && strings.Contains(text, part)
			if len(got) > 1 || tc.want == "" && text != "" || !fits {
				t.Errorf("notes %q, want %q", got, tc.want)
			}
		})
	}
}

func TestLoadBalancerIPMustBeInClusterRanges(t *testing.T) {
	const asks = "loadBalancerIP: 192.0.2.7"
	for name, tc := range map[string]struct{ addresses, want string }{
		"in range": {"192.0.2.0-192.0.2.9", ""},
		"outside":  {"192.0.2.8/29", "a.yaml:6:3: Service default/a: spec.loadBalancerIP: 192.0.2.7 is not in"},
		"invalid":  {"192.0.2.9-192.0.2.0", "Cluster c: spec.loadBalancer.addresses[0]: must start with the lower"},
		"Pod CIDR": {"192.0.2.0/28, 10.244.7.0/24", "must not overlap the cluster's Pod or Service CIDR 10.244.0.0/16"},
	} {
		files := map[string]string{"a.yaml": balancer("a", 80, asks), "mainstay.yaml": clusterWith(tc.addresses)}
		_, problems := loadtest.Load(t, files)
		text := strings.Join(problems, "\n")
		if tc.want == "" && text != "" || !strings.Contains(text, tc.want) {
			t.Errorf("%s: %s", name, text)
		}
	}
	twice := map[string]string{
		"a.yaml":        balancer("a", 80, asks),
		"b.yaml":        balancer("b", 81, asks),
		"mainstay.yaml": clusterWith("192.0.2.7"),
	}
	if _, problems := loadtest.Load(t, twice); len(problems) != 1 || !strings.Contains(problems[0], "a.yaml:1") {
		t.Errorf("two Services with one address: %q", problems)
	}
}
