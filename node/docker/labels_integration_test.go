//go:build integration

package docker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// wantRecovered checks that a runtime with an empty data directory finds the Pod as it was declared.
func (f *fixture) wantRecovered(t *testing.T, p *corev1.Pod) {
	t.Helper()
	found := f.listedPod(t, open(t, f.host.DockerHost(), t.TempDir()), p)
	if diff := cmp.Diff(p, found.Pod); diff != "" {
		t.Fatal(diff)
	}
	c := found.Containers[0]
	if c.SpecHash != runtime.ContainerHash(&p.Spec.Containers[0]) || len(c.HiddenEnv) > 0 {
		t.Errorf("the hash is %q, and the hidden variables are %q", c.SpecHash, c.HiddenEnv)
	}
}

func TestP11LabelsRevealNoValue(t *testing.T) {
	f := sharedFixture(t)
	p := pod("private", "sleep", "600")
	p.Annotations = map[string]string{"password": "canary"}
	p.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "PASSWORD", Value: "canary"}}
	hash := f.run(t, p).SpecHash
	var list []any
	f.host.API(t, "GET", `/containers/json?filters={"name":["_private_"]}`, nil, &list)
	text := fmt.Sprint(list)
	if len(list) != 2 || strings.Contains(text, "canary") || strings.Contains(text, hash) {
		t.Errorf("the engine lists %s", text)
	}
	f.wantRecovered(t, p)
}

func TestP17ContainerWithManifestLabelIsRecognized(t *testing.T) {
	f := sharedFixture(t)
	p := pod("earlier", "sleep", "600")
	f.started.Store(p.UID, true)
	labels, err := f.engine.ContainerLabels(p, "main", 0)
	check(t, err)
	labels[engine.LabelSpecHash] = runtime.ContainerHash(&p.Spec.Containers[0])
	config := map[string]any{"Image": busybox, "Cmd": []string{"true"}, "Labels": labels}
	f.host.API(t, "POST", "/containers/create?name="+engine.ContainerName(p, "main", 0), config, nil)
	f.wantRecovered(t, p)
}
