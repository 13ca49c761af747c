package kube

import (
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestClusterValidatesNodePools(t *testing.T) {
	const size = "capacity: {cpu: 4, memory: 8Gi}"
	const pool = "name: a, max: 3, " + size
	for pools, want := range map[string]string{
		pool: "",
		pool + ", min: 3, labels: {kubernetes.io/arch: arm64}, taints: [{key: gpu, effect: NoSchedule}]": "",
		"name: a, max: 255, capacity: {cpu: 1, memory: 1Gi, nvidia.com/gpu: 1, hugepages-2Mi: 2Mi}":      "",

		pool + "}, {" + pool:         "nodePools[1].name: Duplicate",
		"name: A, max: 3, " + size:   "nodePools[0].name",
		"name: a, " + size:           "nodePools[0].max: Required",
		"name: a, max: 256, " + size: "has room for only 255",
		pool + ", min: 4":            "must be at least min (4)",
		pool + ", min: -1":           "nodePools[0].min",
		pool + ", joinTimeout: 0s":   "nodePools[0].joinTimeout",

		pool + ", scaleDownAfter: 200h":                               "nodePools[0].scaleDownAfter",
		"name: a, max: 3, capacity: {cpu: 4}":                         "nodePools[0].capacity: Required",
		"name: a, max: 3, capacity: {cpu: -4, memory: 1Gi}":           "capacity[cpu]",
		"name: a, max: 3, capacity: {cpu: 4, memory: 1Gi, disk: 1Gi}": "capacity[disk]",
		pool + ", labels: {mainstay.dev/pool: b}":                     "reserved",
		pool + ", labels: {kubernetes.io/hostname: b}":                "set by the node's agent",
		pool + ", taints: [{key: gpu}]":                               "taints[0].effect",

		pool + ", taints: [{key: mainstay.dev/scale-down, effect: NoExecute}]":        "taints[0].key",
		pool + ", taints: [{key: a, effect: NoExecute}, {key: a, effect: NoExecute}]": "taints[1]: Duplicate",
	} {
		var c object.Cluster
		manifest := "{metadata: {name: home}, spec: {nodePools: [{" + pools + "}]}}"
		if err := yaml.UnmarshalStrict([]byte(manifest), &c); err != nil {
			t.Fatal(err)
		}
		Default(&c)
		wantOneError(t, pools, Validate(&c), want)
	}
}
