package scrape

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"sigs.k8s.io/yaml"
)

func decoded[T any](t *testing.T, text string) *T {
	t.Helper()
	v := new(T)
	if err := yaml.UnmarshalStrict([]byte(text), v); err != nil {
		t.Fatal(err)
	}
	return v
}

func parsed(t *testing.T, kind, spec string) (*Monitor, *FieldError) {
	t.Helper()
	fields, err := yaml.YAMLToJSON([]byte("spec: {" + spec + "}"))
	if err != nil {
		t.Fatal(err)
	}
	return Parse(kind, "shop", "monitor", fields)
}

// targetsOf returns the targets of a monitor in a Service with one Pod, one on each line.
func targetsOf(t *testing.T, kind, spec string, phase corev1.PodPhase) string {
	t.Helper()
	pod := decoded[corev1.Pod](t, `
metadata: {name: web-1, namespace: shop, labels: {app.kubernetes.io/name: store}}
spec:
  nodeName: n1
  containers:
  - {name: web, ports: [{name: http, containerPort: 80}]}
  - {name: exporter, ports: [{name: stats, containerPort: 9100}]}
status: {podIP: 10.0.0.1}`)
	pod.Status.Phase = phase
	service := decoded[corev1.Service](t, "metadata: {name: web, namespace: shop, labels: {team: red}}")
	slice := decoded[discoveryv1.EndpointSlice](t, `
ports: [{name: public, port: 80}]
endpoints:
- {addresses: [10.0.0.1], conditions: {ready: false}, targetRef: {kind: Pod, name: web-1}}
- {addresses: [10.0.0.2], conditions: {terminating: true}}`)
	m, err := parsed(t, kind, spec)
	if err != nil {
		t.Fatal(err)
	}
	targets := m.PodTargets(pod)
	if kind == ServiceMonitor {
		targets = m.ServiceTargets(service, slice, func(string) *corev1.Pod { return pod })
	}
	var lines []string
	for _, target := range targets {
		delete(target.Labels, "__meta_mainstay_monitor")
		line := target.Addresses[0]
		for _, name := range slices.Sorted(maps.Keys(target.Labels)) {
			line += fmt.Sprintf(" %s=%s", name, target.Labels[name])
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func TestTargetsHaveTheLabelsOfTheOperator(t *testing.T) {
	for _, tc := range []struct{ kind, spec, want string }{
		{ServiceMonitor, "endpoints: [{port: public}]",
			"10.0.0.1:80 container=web endpoint=public job=web namespace=shop pod=web-1 service=web"},
		{ServiceMonitor, "endpoints: [{port: http}]", ""},
		{ServiceMonitor, "jobLabel: team, targetLabels: [team], endpoints: [{targetPort: 9100}]",
			"10.0.0.1:9100 container=exporter endpoint=9100 job=red namespace=shop pod=web-1 service=web team=red"},
		{PodMonitor, "podTargetLabels: [app.kubernetes.io/name], podMetricsEndpoints: [{port: stats}]",
			"10.0.0.1:9100 app_kubernetes_io_name=store container=exporter endpoint=stats job=shop/monitor " +
				"namespace=shop pod=web-1"},
		{PodMonitor, "podMetricsEndpoints: [{portNumber: 80, path: /m, scheme: HTTPS, interval: 5s, params: {a: [b]}}]",
			"10.0.0.1:80 __metrics_path__=/m __param_a=b __scheme__=https __scrape_interval__=5s " +
				"__scrape_timeout__=5s container=web job=shop/monitor namespace=shop pod=web-1"},
	} {
		if got := targetsOf(t, tc.kind, tc.spec, corev1.PodRunning); got != tc.want {
			t.Errorf("%s:\ngot  %s\nwant %s", tc.spec, got, tc.want)
		}
		if got := targetsOf(t, tc.kind, tc.spec, corev1.PodFailed); got != "" {
			t.Errorf("%s: a failed Pod has the targets %s", tc.spec, got)
		}
	}
}

func TestRelabelings(t *testing.T) {
	const only = "{action: LabelKeep, regex: '__address__|x.*'}"
	doubling := strings.Repeat("{sourceLabels: [x, x], targetLabel: x}, ", 40)
	for _, tc := range [][2]string{
		{"{sourceLabels: [__meta_kubernetes_pod_node_name, pod], targetLabel: x}", "10.0.0.1:80 x=n1;web-1"},
		{"{sourceLabels: [__address__], regex: '(.*)0', replacement: '${1}1', targetLabel: __address__}",
			"10.0.0.1:81"},
		{"{action: labelmap, regex: '.*_pod_label_.*_(.+)', replacement: 'x_$1'}", "10.0.0.1:80 x_name=store"},
		{"{action: uppercase, sourceLabels: [pod], targetLabel: x}", "10.0.0.1:80 x=WEB-1"},
		{"{action: drop, sourceLabels: [pod], regex: web}", "10.0.0.1:80"},
		{"{action: keep, sourceLabels: [pod], regex: web}", ""},
		{"{action: dropequal, sourceLabels: [pod], targetLabel: pod}", ""},
		{"{targetLabel: c, replacement: baz}, {action: hashmod, sourceLabels: [c], modulus: 1000, targetLabel: x}",
			"10.0.0.1:80 x=976"}, // as in Prometheus
		{doubling + only, ""},
	} {
		rules, want := tc[0], tc[1]
		spec := "podMetricsEndpoints: [{port: http, relabelings: [" + rules + ", " + only + "]}]"
		if got := targetsOf(t, PodMonitor, spec, corev1.PodRunning); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", rules, got, want)
		}
	}
}

func TestParseNamesTheInvalidField(t *testing.T) {
	for spec, want := range map[string]string{
		"selector: {matchExpressions: [{key: a, operator: Is}]}":          "spec.selector",
		"endpoints: [{interval: 5s, scrapeTimeout: 6s}]":                  "spec.endpoints[0].scrapeTimeout",
		"endpoints: [{relabelings: [{action: keep, regex: '('}]}]":        "spec.endpoints[0].relabelings[0].regex",
		"endpoints: [{relabelings: [{action: hashmod, targetLabel: a}]}]": "spec.endpoints[0].relabelings[0].modulus",
		"endpoints: 1": "spec",
	} {
		if _, err := parsed(t, ServiceMonitor, spec); err == nil || err.Field != want {
			t.Errorf("%s: error = %v, want one about %s", spec, err, want)
		}
	}
}
