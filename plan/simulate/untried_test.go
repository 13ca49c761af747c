package simulate_test

import (
	"strings"
	"testing"
)

func TestPlanNotesATemplateThatNoPodGets(t *testing.T) {
	as := func(kind, spec string) func(string, int) string {
		return func(image string, replicas int) string {
			return strings.Replace(deploy("web", image, replicas), "Deployment", kind, 1) + spec
		}
	}
	for name, tc := range map[string]struct {
		manifest func(image string, replicas int) string
		replicas int // after the commit; there were two
		want     string
	}{
		"ReplicaSet":    {as("ReplicaSet", ""), 2, "`mainstay restart replicaset/web -n default` replaces them"},
		"one more Pod":  {as("ReplicaSet", ""), 3, ""},
		"no Pods":       {as("ReplicaSet", ""), 0, ""},
		"Deployment":    {as("Deployment", ""), 2, ""},
		"OnDelete":      {as("StatefulSet", "  updateStrategy: {type: OnDelete}"), 2, "updateStrategy"},
		"a partition":   {as("StatefulSet", "  updateStrategy: {rollingUpdate: {partition: 2}}"), 2, "updateStrategy"},
		"half of a set": {as("StatefulSet", "  updateStrategy: {rollingUpdate: {partition: 1}}"), 2, ""},
	} {
		s := clusterWith(t, nodes("n1"), tc.manifest("web:1", 2))
		got := ""
		for _, note := range runPlan(t, s, tc.manifest("web:2", tc.replicas)).Notes {
			if strings.Contains(note.Message, "web keeps its Pods") {
				got = note.Message
			}
		}
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s: got the note %q, want %q", name, got, tc.want)
		}
	}
}
