package cli

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/preview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// bigReport returns a plan with every kind of change.
func bigReport() *effect.Report {
	return &effect.Report{
		Counts: plan.Counts{
			Created:   1,
			Changed:   2,
			Replaced:  1,
			Deleted:   1,
			Untouched: 34,
			Moved:     2,
		},
		Objects: changesOfEveryKind(),
		Pods: effect.PodReport{
			Kept:                12,
			Replaced:            3,
			Created:             3,
			Unschedulable:       1,
			ServicesWithoutPods: []string{"default/api"},
			DownHosts:           []string{"shop.example.com"},
			Workloads: []effect.Workload{
				{
					Kind:      "Deployment",
					Namespace: "default",
					Name:      "web",
					Replaced:  2,
					Created:   2,
					Nodes:     []effect.NodePodCount{{Node: "n1", Pods: 2}, {Node: "n2", Pods: 1}},
					Unschedulable: []effect.Unschedulable{
						{Reason: "0/2 nodes are available: 2 Insufficient cpu.", Pods: 1},
					},
				},
				{
					Kind:      "Pod",
					Namespace: "default",
					Name:      "tool",
					Replaced:  1,
					Nodes:     []effect.NodePodCount{{Node: "n2", Pods: 1}},
				},
			},
		},
	}
}

func changesOfEveryKind() []plan.ObjectChange {
	return []plan.ObjectChange{
		{
			Action:     plan.Create,
			APIVersion: "apps/v1",
			Kind:       "Deployment",
			Namespace:  "default",
			Name:       "api",
			Path:       "apps/api.yaml",
			Line:       3,
		},
		{
			Action:     plan.Update,
			APIVersion: "apps/v1",
			Kind:       "Deployment",
			Namespace:  "default",
			Name:       "web",
			Path:       "apps/web.yaml",
			Line:       12,
			Fields: []fielddiff.Change{
				{Path: "spec.replicas", Old: "2", New: "4"},
				{Path: "spec.template.spec.containers[name=web].image", Old: `"web:1"`, New: `"web:2"`},
				{Path: "spec.paused", Old: "true"},
				{Path: "spec.minReadySeconds", New: "5"},
			},
		},
		{
			Action:     plan.Update,
			APIVersion: "v1",
			Kind:       "Secret",
			Namespace:  "default",
			Name:       "token",
			Path:       "apps/web.yaml",
			Line:       40,
			Fields: []fielddiff.Change{
				{Path: "data.key", Old: fielddiff.Redacted, New: fielddiff.Redacted},
			},
		},
		{
			Action:     plan.Replace,
			APIVersion: "v1",
			Kind:       "Pod",
			Namespace:  "default",
			Name:       "tool",
			Path:       "tool.yaml",
			Line:       1,
			Fields: []fielddiff.Change{
				{Path: "spec.nodeName", Old: `"n1"`, New: `"n2"`},
			},
		},
		{
			Action:     plan.Delete,
			APIVersion: "v1",
			Kind:       "Namespace",
			Name:       "old",
			Path:       "old.yaml",
			Line:       1,
		},
	}
}

func TestPrintPlan(t *testing.T) {
	for name, r := range map[string]*effect.Report{
		"plan-changes":  bigReport(),
		"plan-nothing":  {Counts: plan.Counts{Untouched: 34, Moved: 1}},
		"plan-secrets":  {Counts: plan.Counts{Untouched: 34, NotCompared: 2}},
		"plan-rejected": {Problems: clitest.Rejected(testNow).Status.Problems},
	} {
		t.Run(name, func(t *testing.T) {
			var b strings.Builder
			if err := preview.Print(&b, r); err != nil {
				t.Fatal(err)
			}
			golden(t, name, b.String())
		})
	}
}

func TestPlanShowsPreemptedAndGatedPods(t *testing.T) {
	r := bigReport()
	by := effect.Preemptor{Kind: "Deployment", Namespace: "shop", Name: "web"}
	r.Pods.Preempted = []effect.Preemption{{Namespace: "ci", Pod: "build-1", Node: "n2", By: by}}
	r.Pods.Workloads[0].Gated = 2
	var b strings.Builder
	if err := preview.Print(&b, r); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"1 would be preempted",
		"! Deployment shop/web would preempt Pod ci/build-1 on node n2",
		"2 held by scheduling gates",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the plan lacks %q:\n%s", want, b.String())
		}
	}
}

func TestPlanOfWorktreeRefAndDirectory(t *testing.T) {
	cluster := clitest.ClusterAt(commit1, "")
	cluster.Status.Path = "deploy"
	c := startCluster(t, cluster)
	repo := repository(t, map[string]string{
		"deploy/.mainstayignore": "*.json\n",
		"deploy/README.md":       "hi",
		"deploy/a.yaml":          configMap("a", "old"),
		"other/x.yaml":           "x: y\n",
	})
	commitFiles(t, repo, map[string]string{"deploy/a.yaml": configMap("a", "new")})
	writeFile(t, "deploy/sub/b.yaml", configMap("b", "uncommitted"))
	for command, want := range map[string]struct {
		title string
		path  string
		files string
		a     string // a part of a.yaml
	}{
		"plan": {
			title: "Plan for the working tree, path deploy\n",
			path:  "deploy",
			files: ".mainstayignore a.yaml sub/b.yaml",
			a:     "new",
		},
		"plan HEAD~1": {
			title: `"Change things"`,
			path:  "deploy",
			files: ".mainstayignore a.yaml",
			a:     "old",
		},
		"plan master": {
			title: `"Change things"`,
			path:  "deploy",
			files: ".mainstayignore a.yaml",
			a:     "new",
		},
		"plan HEAD --path /deploy/": {
			title: `"Change things"`,
			path:  "deploy",
			files: ".mainstayignore a.yaml",
			a:     "new",
		},
		"plan --path /deploy/sub/": {
			title: "Plan for the working tree, path deploy/sub\n",
			path:  "deploy/sub",
			files: "b.yaml",
		},
		"plan deploy/sub": {
			title: "Plan for the files in deploy/sub\n",
			files: "b.yaml",
		},
	} {
		t.Run(command, func(t *testing.T) {
			got := c.run(t, strings.Fields(command)...)
			if got.code != 0 || !strings.Contains(got.out, want.title) {
				t.Fatalf("code %d: %s%s", got.code, got.out, got.err)
			}
			sent := c.planRequest(t)
			files := strings.Join(slices.Sorted(maps.Keys(sent.Files)), " ")
			if sent.Path != want.path || files != want.files {
				t.Errorf("sent %q of %q, want %q of %q", files, sent.Path, want.files, want.path)
			}
			if !strings.Contains(string(sent.Files["a.yaml"]), want.a) {
				t.Errorf("a.yaml is %q, want %q in it", sent.Files["a.yaml"], want.a)
			}
		})
	}
}

func TestPlanExitCodes(t *testing.T) {
	c := startCluster(t, clitest.ClusterAt(commit1, ""))
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	c.plan = *bigReport()
	if got := c.run(t, "plan"); got.code != 1 || !strings.Contains(got.out, "~ Deployment default/web") {
		t.Errorf("changes: code %d: %s%s", got.code, got.out, got.err)
	}
	c.planRequest(t)
	c.plan = effect.Report{Objects: []plan.ObjectChange{{
		Action:     plan.Create,
		APIVersion: "v1",
		Kind:       "Secret",
		Name:       "s",
	}}}
	if got := c.run(t, "plan"); got.code != 1 || !strings.Contains(got.out, "+ Secret s") {
		t.Errorf("only a Secret: code %d: %s%s", got.code, got.out, got.err)
	}
	c.planRequest(t)
	c.plan = effect.Report{Problems: []object.Problem{{Path: "a.yaml", Message: "the server knows better"}}}
	if got := c.run(t, "plan", "-o", "json"); got.code != 2 || !strings.Contains(got.out, "the server knows better") {
		t.Errorf("rejected by the server: code %d: %s%s", got.code, got.out, got.err)
	}
	c.planRequest(t)
	commitFiles(t, repo, map[string]string{"bad.yaml": "kind: Nonsense\n"})
	for arg, want := range map[string]string{
		"HEAD":       "bad.yaml:1:", // rejected without asking the server
		"nowhere":    "error: \"nowhere\" is neither a directory nor a commit in the local repository\n",
		"/nowhere":   "error: directory /nowhere not found\n",
		"../nowhere": "error: directory ../nowhere not found\n",
	} {
		if got := c.run(t, "plan", arg); got.code != 2 || !strings.Contains(got.out+got.err, want) {
			t.Errorf("plan %s: code %d: %s%s", arg, got.code, got.out, got.err)
		}
	}
}

func TestPlanRejectsPathFlagWithDirectory(t *testing.T) {
	c := startCluster(t, clitest.ClusterAt(commit1, ""))
	repository(t, map[string]string{"deploy/a.yaml": configMap("a", "b")})
	got := c.run(t, "plan", "deploy", "--path", "nowhere")
	want := "error: --path cannot be combined with a directory argument (deploy)\n"
	if got.code != 2 || !strings.HasPrefix(got.err, want) {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
	t.Setenv("MAINSTAY_PATH", "clusters/prod") // meant for `up`
	if got := c.run(t, "plan", "deploy"); got.code != 0 {
		t.Errorf("with MAINSTAY_PATH set: code %d: %s%s", got.code, got.out, got.err)
	}
}

func TestPlanUploadsKustomizeInputs(t *testing.T) {
	c := startCluster(t, clitest.ClusterAt(commit1, ""))
	repository(t, map[string]string{
		"base/kustomization.yaml":      "resources: [a.yaml]\n",
		"base/a.yaml":                  configMap("a", "b"),
		"base/unused.yaml":             configMap("b", "c"),
		"apps/prod/kustomization.yaml": "resources: [../../base]\nconfigMapGenerator: [{name: x, envs: [.env]}]\n",
		"apps/prod/.env":               "a=b\n",
	})
	const sources = "apps/prod/.env apps/prod/kustomization.yaml base/a.yaml base/kustomization.yaml"
	for command, path := range map[string]string{
		"plan --path apps/prod":      "apps/prod",
		"plan HEAD --path apps/prod": "apps/prod",
		"plan apps/prod":             "",
	} {
		if got := c.run(t, strings.Fields(command)...); got.code != 0 {
			t.Fatalf("%s: code %d: %s%s", command, got.code, got.out, got.err)
		}
		sent := c.planRequest(t)
		names := strings.Join(slices.Sorted(maps.Keys(sent.Sources)), " ")
		if sent.Path != path || sent.Below != "apps/prod" || names != sources {
			t.Errorf("%s: sent %q below %q of %q", command, names, sent.Below, sent.Path)
		}
	}
}

func TestPlanShowsJobRerun(t *testing.T) {
	var b strings.Builder
	change := plan.ObjectChange{Action: plan.Replace, Kind: "Job", Name: "migrate"}
	if err := preview.Print(&b, &effect.Report{Objects: []plan.ObjectChange{change}}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(b.String(), "± Job migrate (runs again)") {
		t.Errorf("the plan is:\n%s", b.String())
	}
}

func TestPlanDiffsLongValues(t *testing.T) {
	lines := strings.Repeat(`gzip on;\n`, 50)
	report := &effect.Report{Objects: []plan.ObjectChange{{Kind: "ConfigMap", Name: "c", Fields: []fielddiff.Change{
		{Path: "data.a", Old: `"` + lines + `listen 80;\n"`, New: `"` + lines + `listen 81;\n"`},
		{Path: "data.b", Old: `"x y"`, New: `"x  y"`},
	}}}}
	var out strings.Builder
	if err := preview.Print(&out, report); err != nil {
		t.Fatal(err)
	}
	const want = `
    data.a   changes:
      @@ line 49
        gzip on;
        gzip on;
      - listen 80;
      + listen 81;
    data.b   "x y" → "x  y"
`
	if !strings.Contains(out.String(), want) {
		t.Errorf("got:\n%s\nwant in it:%s", &out, want)
	}
}
