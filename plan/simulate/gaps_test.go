package simulate_test

import (
	"strings"
	"testing"
)

func TestPlanNamesTheGapOfAReplacement(t *testing.T) {
	const recreate = "  strategy: {type: Recreate}\n"
	routed := []string{serviceFor("web", "web"), site("shop.example.com", "web")}
	published := []string{strings.Replace(routed[0], "spec: {", "spec: {type: NodePort, ", 1)}
	datagrams := []string{strings.Replace(published[0], "port: ", "protocol: UDP, port: ", 1)}
	for name, tc := range map[string]struct {
		strategy string
		others   []string
		want     string
	}{
		"old and new overlap": {"", routed, ""},
		"no clients":          {recreate, nil, ""},
		"behind the router":   {recreate, routed, "requests to shop.example.com wait until it has started"},
		"a published port":    {recreate, published, "new connections wait until it has started"},
		"a UDP port": {
			recreate, datagrams, "new connections wait and its UDP ports are closed until it has started",
		},
	} {
		s := clusterWith(t, nodes("n1"), append(tc.others, deploy("web", "web:1", 1)+tc.strategy)...)
		report := runPlan(t, s, append(tc.others, deploy("web", "web:2", 1)+tc.strategy)...)
		got := ""
		if gap := report.Pods.Workloads[0].Gap; gap != nil {
			got, _, _ = strings.Cut(gap.String(), ",")
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
