package controllers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const rollOnConfig = object.RollOnConfigAnnotation + `: "true"`

var rollingKinds = []string{"Deployment", "StatefulSet", "DaemonSet"}

func configManifest(kind, name, body string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: %s, metadata: {name: %s, namespace: default}, %s}", kind, name, body)
}

func configMapManifest(name, value string) string {
	return configManifest("ConfigMap", name, "data: {a: "+value+"}")
}

// withEnvFrom returns a manifest whose container takes its environment from a ConfigMap.
func withEnvFrom(manifest, configMap string) string {
	return strings.Replace(manifest, "name: main,", "name: main, envFrom: [{configMapRef: {name: "+configMap+"}}],", 1)
}

// withSpec adds fields to the spec of what webManifest returns.
func withSpec(manifest, fields string) string {
	return strings.Replace(manifest, "spec: {selector", "spec: {"+fields+", selector", 1)
}

func (r *repo) mustRetain(names ...string) {
	r.t.Helper()
	var got []string
	for _, o := range tables.Retained(r.store.View(), "default") {
		got = append(got, o.GetName())
	}
	if diff := cmp.Diff(names, got); diff != "" {
		r.t.Fatalf("retained objects (-want +got):\n%s", diff)
	}
}

func (r *repo) configMap(name string) *corev1.ConfigMap {
	found, _ := state.Get[*corev1.ConfigMap](r.store.View(), state.Key{Namespace: "default", Name: name})
	return found
}

func TestConfigChangeRolloutSurvivesCommitsAndRebuild(t *testing.T) {
	for _, kind := range rollingKinds {
		t.Run(kind, func(t *testing.T) {
			web := withEnvFrom(webManifest(kind, "web:1", rollOnConfig), "c")
			r := newRepo(t, object.ClusterSpec{})
			r.commit(web, configMapManifest("c", "one"))
			r.commit(web, configMapManifest("c", "two"))
			r.mustHaveStarted("web:1", "web:1")
			web = withSpec(web, "revisionHistoryLimit: 3")
			r.commit(web, configMapManifest("c", "two"))
			r.mustHaveStarted()
			r = r.rebuilt()
			r.commit(web, configMapManifest("c", "two"))
			r.mustHaveStarted()
			r.commit(web, configMapManifest("c", "one"))
			r.mustHaveStarted("web:1")
			r.mustHavePhase(object.RevisionConverged)
		})
	}
}

func TestRemovedConfigStaysForHeldWorkload(t *testing.T) {
	for _, kind := range rollingKinds {
		t.Run(kind, func(t *testing.T) {
			files := func(version string) []string {
				return []string{
					jobManifest("migrate", "migrate:"+version, "argocd.argoproj.io/hook: PreSync", ""),
					withEnvFrom(webManifest(kind, "web:1", rollOnConfig), "c-"+version),
					configMapManifest("c-"+version, "v"+version),
				}
			}
			r := newRepo(t, object.ClusterSpec{})
			r.commit(files("1")...)
			r.exit("migrate:1", 0, "")
			first := r.configMap("c-1").UID
			r.commit(files("2")...)
			r.exit("migrate:2", 1, "")
			r.mustRetain("c-1")

			statetest.Update(t, r.store, func(tx *state.Txn) { tx.Delete(r.running("web:1")) })
			r.run()
			r.mustRetain("c-1")

			pod := r.running("web:1").UID
			r.commit(files("1")...)
			r.mustRetain()
			if r.configMap("c-1").UID != first || r.configMap("c-2") != nil || r.running("web:1").UID != pod {
				t.Error("the revert must adopt c-1, delete c-2 and keep the Pod")
			}

			r.exit("migrate:1", 0, "")
			r.commit(files("3")...)
			r.mustRetain("c-1")
			r.exit("migrate:3", 0, "")
			if r.configMap("c-1") != nil {
				t.Error("c-1 is still there after the rollout")
			}
		})
	}
}

func TestRemovedConfigStaysForTemplatesWithoutPods(t *testing.T) {
	partitioned := "updateStrategy: {rollingUpdate: {partition: 1}}"
	for name, tc := range map[string]struct{ kind, second, third string }{
		"below a partition": {"StatefulSet", partitioned, "replicas: 1"},
		"paused at zero":    {"Deployment", "paused: true, replicas: 0", "replicas: 1"},
	} {
		t.Run(name, func(t *testing.T) {
			web := webManifest(tc.kind, "web:1", "")
			r := newRepo(t, object.ClusterSpec{})
			r.commit(withEnvFrom(web, "old"), configMapManifest("old", "a"))
			r.commit(withSpec(withEnvFrom(web, "new"), tc.second), configMapManifest("new", "b"))
			statetest.Update(t, r.store, func(tx *state.Txn) {
				for _, pod := range slices.Collect(state.List[*corev1.Pod](tx, "")) {
					tx.Delete(pod)
				}
			})
			if !tables.DependenciesOf(r.store.View(), "default").Requires(r.configMap("old")) {
				t.Error("the old template does not count")
			}
			r.commit(withSpec(withEnvFrom(web, "new"), tc.third), configMapManifest("new", "b"))
			r.mustRetain()
		})
	}
}

func TestRemovedAccountsAndSecretsStayUntilPodIsGone(t *testing.T) {
	web := webManifest("Deployment", "web:1", "")
	r := newRepo(t, object.ClusterSpec{})
	r.commit(strings.Replace(web, "containers:", "serviceAccountName: robot, containers:", 1),
		configManifest("ServiceAccount", "robot", "imagePullSecrets: [{name: registry}]"),
		configManifest("Secret", "registry", ""), configManifest("Secret", "unused", ""))
	r.frozen = true
	r.commit(web)
	r.mustRetain("registry", "robot")
	r.frozen = false
	r.run()
	if n := state.Len[*corev1.Secret](r.store.View()) + state.Len[*corev1.ServiceAccount](r.store.View()); n > 0 {
		t.Errorf("%d objects are left", n)
	}
}

func TestRemovedOptionalConfigIsDeleted(t *testing.T) {
	web := webManifest("Deployment", "web:1", "")
	r := newRepo(t, object.ClusterSpec{})
	r.commit(withEnvFrom(web, "a, optional: true"), configMapManifest("a", "x"))
	r.commit(withEnvFrom(web, "a, optional: true"))
	if r.configMap("a") != nil {
		t.Error("the ConfigMap is still there")
	}
	r.commit(withEnvFrom(web, "a, optional: true"), configMapManifest("a", "x"))
	r.commit(withEnvFrom(webManifest("Deployment", "broken:1", ""), "b, optional: true"), configMapManifest("b", "x"))
	r.mustRetain("a")
}

func TestRetainedConfigCanBeRedeclared(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	web := withEnvFrom(webManifest("Deployment", "web:1", ""), "c")
	r.commit(web, configManifest("ConfigMap", "c", "immutable: true, data: {a: x, b: x}"))
	r.commit(webManifest("Deployment", "broken:1", ""))
	r.mustRetain("c")
	r.commit(web, configMapManifest("c", "z"))
	r.mustRetain()
	if c := r.configMap("c"); c.Immutable != nil || !cmp.Equal(c.Data, map[string]string{"a": "z"}) {
		t.Errorf("the ConfigMap is %+v", c)
	}
}

func TestRetainedConfigReturnsOnRollback(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.commit(withEnvFrom(webManifest("Deployment", "web:1", ""), "old"), configMapManifest("old", "a"))
	r.commit(withEnvFrom(webManifest("Deployment", "broken:1", ""), "new"), configMapManifest("new", "b"))
	r.mustRetain("old")
	r.advanceClock(11 * time.Minute)
	r.mustRetain()
	if r.configMap("old") == nil || r.configMap("new") != nil {
		t.Error("the rollback must keep old and delete new")
	}
}

func TestDaemonSetPodsHaveRevisionHash(t *testing.T) {
	const label = appsv1.ControllerRevisionHashLabelKey
	web := webManifest("DaemonSet", "web:1", "")
	r := newRepo(t, object.ClusterSpec{})
	r.commit(web)
	r.mustHaveStarted("web:1")
	pod := r.running("web:1")
	revision := slices.Collect(state.List[*appsv1.ControllerRevision](r.store.View(), ""))[0]
	if hash := pod.Labels[label]; revision.Name != "web-"+hash || revision.Labels[label] != hash {
		t.Fatalf("the Pod has %s, and revision %s has %v", hash, revision.Name, revision.Labels)
	}
	pod.Labels[label] = revision.Name // as earlier versions wrote it
	statetest.Update(t, r.store, func(tx *state.Txn) { tx.Update(pod) })
	r.run()
	r.mustHaveStarted()
}
