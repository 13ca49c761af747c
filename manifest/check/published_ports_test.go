package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestP9IPv6HostIPNeedsTheSetting(t *testing.T) {
	const settings = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: test}
spec: {network: {ipv6: %t}}
`
	const pod = `apiVersion: v1
kind: Pod
metadata: {name: web}
spec: {containers: [{name: app, image: "app:1", ports: [{containerPort: 80, hostPort: 80, hostIP: %q}]}]}
`
	for _, tc := range []struct {
		ipv6         bool
		hostIP, want string
	}{
		{false, "::1", "hostIP: is an IPv6 address: set spec.network.ipv6 in mainstay.yaml"},
		{false, "::", ""},
		{true, "::1", ""},
		{true, "fe80::1", "hostIP: must not be a link-local"},
	} {
		_, problems := loadtest.Load(t, map[string]string{
			"mainstay.yaml": fmt.Sprintf(settings, tc.ipv6),
			"web.yaml":      fmt.Sprintf(pod, tc.hostIP),
		})
		got := strings.Join(problems, "\n")
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}

func TestP18RouterKeepsItsPort(t *testing.T) {
	const (
		settings = "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: test}, spec: {%s}}"
		onA      = "router: {nodeSelector: {kubernetes.io/hostname: a}}"
		rejected = "port 80/TCP is published, so the built-in router cannot serve service app of project blog"
	)
	for _, tc := range []struct{ spec, service, project, want string }{
		{"", "ports: ['80:8080']", "", rejected},
		{"", "ports: ['80:8080'], x-mainstay: {host: wiki.lan}", "", "list its port under expose"},
		{"", "ports: ['81:80', '80:80/udp', '127.0.0.1:80:80']", "", ""},
		{onA, "ports: ['80:8080']", "", rejected},
		{onA, "ports: ['80:8080']", "x-mainstay: {node: a}", rejected},
		{onA, "ports: ['80:8080']", "x-mainstay: {node: b}", ""},
	} {
		_, problems := loadtest.Load(t, map[string]string{
			"mainstay.yaml":     fmt.Sprintf(settings, tc.spec),
			"blog/compose.yaml": "services: {app: {image: app, expose: [80], x-mainstay: {host: blog.lan}}}",
			"wiki/compose.yaml": "services: {app: {image: app, " + tc.service + "}}\n" + tc.project,
		})
		got := strings.Join(problems, "\n")
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}
