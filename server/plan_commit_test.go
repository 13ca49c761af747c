package server

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// P8: a commit does what `mainstay plan` said: the same objects change, and as many Pods are made, kept and deleted.
func TestP8ThePlanIsTheChange(t *testing.T) {
	t.Parallel()
	job := `{
		"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "job"},
		"spec": {"containers": [{"name": "main", "image": "hello:1.0"}]}
	}`
	base := map[string]string{
		"job.json": job,
		"web.yaml": web,
		"db.yaml":  strings.ReplaceAll(web, "web", "db"),
		"old.yaml": strings.ReplaceAll(web, "web", "old"),
	}
	s := newFixture(t, base)
	running, _ := s.startUp(t)
	until(t, running, "10 Pods run", servertest.Converged(10))
	for _, change := range []map[string]string{
		{"web.yaml": strings.Replace(web, "1.0", "2.0", 1), "old.yaml": "# nothing any more\n"},
		{"db.yaml": strings.Replace(base["db.yaml"], "replicas: 3", "replicas: 5", 1)},
		{"job.json": strings.Replace(job, "1.0", "2.0", 1)},
		{"db.yaml": strings.Replace(base["db.yaml"], "{name: db}", "{name: db, labels: {tier: back}}", 1)},
	} {
		maps.Copy(base, change)
		predicted := s.plan(t, running, base)
		before := servertest.UIDs(running.store.View())
		s.commit(t, change)
		pods := predicted.Pods
		until(t, running, "a commit converges", commitConverged(s.head(t), pods.Kept+pods.Created+pods.Replaced))

		kept := 0
		for _, uid := range servertest.UIDs(running.store.View()) {
			if slices.Contains(before, uid) {
				kept++
			}
		}
		rev, _ := state.Get[*object.Revision](running.store.View(), state.Key{Name: s.head(t)[:12]})
		actual := plan.Counts{
			Created:   int(rev.Status.Created),
			Changed:   int(rev.Status.Changed) - predicted.Counts.Replaced,
			Replaced:  predicted.Counts.Replaced,
			Deleted:   int(rev.Status.Deleted),
			Untouched: int(rev.Status.Untouched),
		}
		if diff := cmp.Diff(predicted.Counts, actual); diff != "" {
			t.Errorf("objects (-predicted +became):\n%s", diff)
		}
		if gone := len(before) - kept; kept != pods.Kept || gone != pods.Replaced+pods.Deleted {
			t.Errorf("%d Pods were kept and %d deleted; the plan said %+v", kept, gone, pods)
		}
	}
}

// P11: a user who may plan cannot find out a Secret's value by declaring guesses.
func TestP11PlanDoesNotRevealSecretValues(t *testing.T) {
	t.Parallel()
	secret := func(data string) string {
		return "apiVersion: v1\nkind: Secret\nmetadata: {name: login}\nimmutable: true\n" + data + "\n"
	}
	config := "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
	right := "stringData: {password: mail42}"
	s := newFixture(t, map[string]string{"login.yaml": secret(right), "a.yaml": config})
	running, _ := s.startUp(t)
	until(t, running, "the commit converges", servertest.Converged(0))

	for name, declare := range map[string]func(string) string{
		"as it is":        func(data string) string { return secret(data) },
		"at another line": func(data string) string { return "# moved\n" + secret(data) },
		"with another label": func(data string) string {
			return strings.Replace(secret(data), "login}", "login, labels: {a: b}}", 1)
		},
		"with another type": func(data string) string { return secret(data + "\ntype: example.com/login") },
		"that may change its mind": func(data string) string {
			return strings.Replace(secret(data), "immutable: true\n", "", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			answer := s.plan(t, running, map[string]string{"login.yaml": declare(right), "a.yaml": config})
			if answer.Counts != (plan.Counts{Untouched: 1, NotCompared: 1}) || !answer.Empty() {
				t.Errorf("the right guess: %+v", answer)
			}
			for _, guess := range []string{"stringData: {password: mail43}", "stringData: {password: m}",
				"data: {password: bWFpbDQy, more: ''}", ""} {
				got := s.plan(t, running, map[string]string{"login.yaml": declare(guess), "a.yaml": config})
				got.Version = answer.Version // ignore the version, which unrelated writes change
				if diff := cmp.Diff(answer, got); diff != "" {
					t.Errorf("the answer to %q differs from the one to the right guess (-right +wrong):\n%s",
						guess, diff)
				}
			}
		})
	}
}

// The names of Secrets are no secret: a user who may plan may list them.
func TestPlanListsCreatedAndDeletedSecrets(t *testing.T) {
	t.Parallel()
	secret := "apiVersion: v1\nkind: Secret\nmetadata: {name: NAME}\nstringData: {password: mail42}\n"
	s := newFixture(t, map[string]string{"s.yaml": strings.ReplaceAll(secret, "NAME", "old")})
	running, _ := s.startUp(t)
	until(t, running, "the commit converges", servertest.Converged(0))
	got := s.plan(t, running, map[string]string{"s.yaml": strings.ReplaceAll(secret, "NAME", "new")})
	if got.Counts != (plan.Counts{Created: 1, Deleted: 1}) || len(got.Objects) != 2 || got.Empty() {
		t.Errorf("the plan: %+v", got)
	}
}

// commitConverged reports whether a commit has converged with n Pods.
func commitConverged(commit string, n int) func(state.Reader) bool {
	return func(r state.Reader) bool {
		rev, ok := state.Get[*object.Revision](r, state.Key{Name: commit[:12]})
		return ok && rev.Status.Phase == object.RevisionConverged && state.Len[*corev1.Pod](r) == n
	}
}

// plan sends manifests to the server like `mainstay plan`.
func (s *fixture) plan(t *testing.T, running *server, files map[string]string) effect.Report {
	t.Helper()
	req := apiserver.PlanRequest{Files: map[string][]byte{}}
	for name, content := range files {
		req.Files[name] = []byte(content)
	}
	answer, err := running.plan(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	report := answer.(effect.Report)
	if len(report.Problems) > 0 || report.Pods.Unfinished != "" {
		t.Fatalf("the plan: %+v", report)
	}
	return report
}

func TestPlanListsPodsRestartedBySecretChange(t *testing.T) {
	t.Parallel()
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData: {password: mail42}\n"
	const app = `{apiVersion: apps/v1, kind: Deployment,
  metadata: {name: web, annotations: {mainstay.dev/roll-on-config-change: "true"}},
  spec: {replicas: 2, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}},
    spec: {containers: [{name: web, image: "hello:1.0", envFrom: [{secretRef: {name: db}}]}]}}}}`
	running, _ := newFixture(t, map[string]string{"s.yaml": secret, "web.yaml": app}).startUp(t)
	until(t, running, "2 Pods run", servertest.Converged(2))
	answer, err := running.plan(t.Context(), apiserver.PlanRequest{
		Files:          map[string][]byte{"s.yaml": []byte(secret), "web.yaml": []byte(app)},
		ChangedSecrets: map[string][]string{"default/db": {"password"}},
	})
	if report, _ := answer.(effect.Report); err != nil || report.Pods.Replaced != 2 || report.Counts.Changed != 2 {
		t.Errorf("the plan: %+v, error %v", answer, err)
	}
}

func TestPlanNamesHostsThatGoOffline(t *testing.T) {
	t.Parallel()
	const site = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge}
spec: {gatewayClassName: mainstay, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: admin}
spec: {parentRefs: [{name: edge}], hostnames: [admin.example.com]}
`
	s := newFixture(t, map[string]string{"site.yaml": site})
	running, _ := s.startUp(t)
	until(t, running, "the commit converges", commitConverged(s.head(t), 0))
	internal := strings.Replace(site, "mainstay,", "tailscale,", 1)
	notes := s.plan(t, running, map[string]string{"site.yaml": internal}).Notes
	if len(notes) != 1 || !strings.HasPrefix(notes[0].Message, "admin.example.com will no longer be served") {
		t.Errorf("notes = %v, want one that names the host", notes)
	}
}
