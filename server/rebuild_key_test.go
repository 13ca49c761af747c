package server

import (
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const webWithSecret = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web, annotations: {mainstay.dev/roll-on-config-change: "true"}}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      volumes: [{name: db, secret: {secretName: db, optional: true}}]
      containers:
      - name: app
        image: "hello:1.0"
        envFrom: [{secretRef: {name: db}}, {secretRef: {name: generated}}]
        volumeMounts: [{name: db, mountPath: /db}]
`

// lacksKeyFor reports whether a rebuilt server has adopted n Pods, and has rejected the head for want of the key.
func lacksKeyFor(key *agekey.Key, head string, n int) func(state.Reader) bool {
	return func(r state.Reader) bool {
		problems := revisionOf(r, head).Status.Problems
		return len(problems) == 1 && strings.Contains(problems[0].Message, key.Recipients()[0]) &&
			state.Len[*corev1.Pod](r) == n && object.IsRecovering(tables.Cluster(r))
	}
}

func TestRebuildWithOrWithoutKeyTouchesNoContainer(t *testing.T) {
	t.Parallel()
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData: {password: hunter2}\n"
	key := loadtest.NewKey(t)
	s := newFixture(t, map[string]string{
		"kustomization.yaml": "resources: [web.yaml, db.yaml]\nsecretGenerator: [{name: generated, envs: [a.env]}]\n",
		"web.yaml":           webWithSecret,
		"db.yaml":            loadtest.Encrypt(t, key, "db.yaml", loadtest.SecretValues, secret),
		"a.env":              loadtest.Encrypt(t, key, "a.env", "", "TOKEN=t\n"),
	})
	var before []string
	var calls int
	// run runs a server with a key until a condition holds, and checks that the Pods are as after the first run.
	run := func(what string, key *agekey.Key, wanted func(state.Reader) bool) {
		t.Helper()
		s.configure = func(cfg *Config) { cfg.Key = key }
		running, stop := s.startUp(t)
		until(t, running, what, wanted)
		view := running.store.View()
		if before == nil {
			before, calls = servertest.UIDs(view), len(s.containerCalls())
		}
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		if after := servertest.UIDs(view); !slices.Equal(before, after) || len(s.containerCalls()) != calls {
			t.Fatalf("%s: Pods %q, want %q; calls: %v", what, after, before, s.containerCalls()[calls:])
		}
		for pod := range state.List[*corev1.Pod](view, "") {
			if files := s.host.Files(pod.UID, "db"); files["password"] != "hunter2" {
				t.Fatalf("%s: the files of %s are %q", what, pod.Name, files)
			}
		}
	}
	loseData := func() {
		if err := os.RemoveAll(s.data); err != nil {
			t.Fatal(err)
		}
	}
	run("first start", key, servertest.Converged(2))
	loseData()
	run("rebuild with the key", key, servertest.Converged(2))
	loseData()
	run("rebuild with another key", loadtest.NewKey(t), lacksKeyFor(key, s.head(t), 2))
	loseData()
	run("rebuild without a key", nil, lacksKeyFor(key, s.head(t), 2))
	run("restart without a key", nil, lacksKeyFor(key, s.head(t), 2))
	run("restart with the key", key, servertest.Converged(2))
}

func TestCommitForAnotherKeyStopsNothing(t *testing.T) {
	t.Parallel()
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData: {password: hunter2}\n"
	key := loadtest.NewKey(t)
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	calls := len(s.containerCalls())
	s.commit(t, map[string]string{"db.yaml": loadtest.Encrypt(t, key, "db.yaml", loadtest.SecretValues, secret)})
	head := s.head(t)
	until(t, running, "the commit is rejected", func(r state.Reader) bool {
		problems := revisionOf(r, head).Status.Problems
		return len(problems) == 1 && strings.Contains(problems[0].Message, key.Recipients()[0])
	})
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	s.configure = func(cfg *Config) { cfg.Key = key }
	running, _ = s.startUp(t)
	until(t, running, "the same commit is accepted with the key", func(r state.Reader) bool {
		db, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: "default", Name: "db"})
		return ok && string(db.Data["password"]) == "hunter2" && servertest.Converged(3)(r)
	})
	if len(s.containerCalls()) != calls {
		t.Errorf("calls: %v", s.containerCalls()[calls:])
	}
}
