package compose_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

type files = map[string]string

const (
	web     = "services: {web: {image: web:1}}\n"
	cluster = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: cluster}\nspec: "
)

func treeOf(t testing.TB, all files) load.Tree {
	r := loadtest.NewRepo(t)
	return r.At(r.Files(all), "")
}

func mustLoad(t testing.TB, l *load.Loader, tree load.Tree) load.Set {
	t.Helper()
	set, problems, err := l.Load(t.Context(), tree)
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	return set
}

func projectsOf(set load.Set) (names []string) {
	for _, inventory := range set.Inventories {
		if inventory.Spec.Kind == object.ComposeKind && inventory.Spec.Skipped == "" {
			names = append(names, inventory.Namespace+" "+inventory.Path)
		}
	}
	return names
}

func TestWhichFilesAreProjects(t *testing.T) {
	const argo = `{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a, namespace: argocd}, spec: {
project: default, destination: {server: "https://kubernetes.default.svc", namespace: default},
source: {repoURL: "https://example.com/own.git", path: a}}}`
	const flux = `{apiVersion: source.toolkit.fluxcd.io/v1, kind: GitRepository, metadata: {name: own},
spec: {url: "https://example.com/own.git", interval: 1m}}
---
{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: a},
spec: {path: .k, prune: true, interval: 1m, sourceRef: {kind: GitRepository, name: own}}}`
	for name, tc := range map[string]struct {
		files files
		want  []string
	}{
		"ignored":       {files: files{"a/compose.yaml": web, ".mainstayignore": "a"}},
		"hidden":        {files: files{".devcontainer/compose.yaml": web}},
		"kustomization": {files: files{"a/b/compose.yaml": web, "a/kustomization.yaml": "resources: []"}},
		"chart":         {files: files{"a/ci/compose.yaml": web, "a/Chart.yaml": "name: a"}},
		"empty":         {files: files{"a/compose.yaml": "# services:\n---\n"}},
		"manifest":      {files: files{"a/compose.yaml": loadtest.ConfigMap("a")}},
		"Argo CD":       {files: files{"a/compose.yaml": web, "a/b.yaml": loadtest.ConfigMap("a"), "app.yaml": argo}},
		"Flux": {files: files{
			"a/compose.yaml": web, "app.yaml": flux,
			".k/kustomization.yaml": "configMapGenerator: [{name: a, files: [../a/compose.yaml]}]",
		}},
		"precedence": {files{"a/compose.yml": web, "a/docker-compose.yml": "services: 1"}, []string{"a a/compose.yml"}},
		"included": {
			files{
				"a/compose.yaml": "include: [../b/compose.yaml]", "a/.env": "I=i",
				"b/compose.yaml": "services: {b: {image: $I}}",
			},
			[]string{"a a/compose.yaml"},
		},
		"nested": {
			files{"a/compose.yaml": web, "a/b_c/compose.yaml": web},
			[]string{"a a/compose.yaml", "b-c a/b_c/compose.yaml"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			tc.files["mainstay.yaml"] = cluster + "{repositoryURLs: [https://example.com/own.git]}"
			if diff := cmp.Diff(tc.want, projectsOf(mustLoad(t, new(load.Loader), treeOf(t, tc.files)))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestRuleSkipsInvalidProject(t *testing.T) {
	set := mustLoad(t, new(load.Loader), treeOf(t, files{
		"a/compose.yaml": web, "b/compose.yaml": "services: {web: {image: $UNSET}}", "b/settings.json": "[1]",
		"mainstay.yaml": cluster + "{skip: [{kind: Project, name: b}]}",
	}))
	got := fmt.Sprint(projectsOf(set), set.Notes)
	if !strings.HasPrefix(got, "[a a/") || !strings.Contains(got, "1 skipped") {
		t.Errorf("projects and notes = %s", got)
	}
}

func TestManifestDeclaresNamespace(t *testing.T) {
	set := mustLoad(t, new(load.Loader), treeOf(t, files{
		"a/compose.yaml":   web + "x-mainstay: {node: n1}",
		"a/namespace.yaml": "{apiVersion: v1, kind: Namespace, metadata: {name: a, labels: {team: shop}}}",
	}))
	for _, o := range set.Objects {
		if namespace, ok := o.Object.(*corev1.Namespace); ok {
			node := namespace.Annotations[dockeropts.ProjectNodeAnnotation]
			if namespace.Labels["team"] != "shop" || node != "n1" || !strings.Contains(string(o.Declared), `"n1"`) {
				t.Errorf("Namespace = %s, want the manifest's label and the project's node", o.Declared)
			}
			return
		}
	}
	t.Error("no Namespace")
}

// manyProjects returns projects of five services.
func manyProjects(count int) files {
	all := files{}
	for i := range count {
		text := "services:\n"
		for j := range 5 {
			text += fmt.Sprintf(`  s%d:
    image: example.com/app:${TAG}
    restart: unless-stopped
    ports: ["%d:80"]
    environment: {TZ: UTC, PASSWORD: "${PASSWORD}"}
    healthcheck: {test: [CMD, check], interval: 10s}
    volumes: ["v%[1]d:/data"]
`, j, 10000+5*i+j)
		}
		all[fmt.Sprintf("p%d/compose.yaml", i)] = text + "volumes: {v0: {}, v1: {}, v2: {}, v3: {}, v4: {}}\n"
		all[fmt.Sprintf("p%d/.env", i)] = "TAG=1\nPASSWORD=secret\n"
	}
	return all
}

func TestChangeRendersOneProject(t *testing.T) {
	base := manyProjects(2)
	base["a/compose.yaml"] = `services: {web: {image: "web:${TAG:-1}", volumes: [./conf:/conf, ./data:/data]}}`
	base["a/conf/a.conf"] = "1"
	for name, tc := range map[string]struct {
		change files
		want   int64
	}{
		"unused file":           {files{"a/README.md": "1"}, 0},
		"Compose file":          {files{"a/compose.yaml": web}, 1},
		"variable":              {files{"p0/.env": "TAG=2\nPASSWORD=secret"}, 1},
		"new .env":              {files{"a/.env": "TAG=2"}, 1},
		"new override":          {files{"a/compose.override.yml": web + "name: b"}, 2}, // also as a manifest
		"mounted file":          {files{"a/conf/a.conf": "2"}, 1},
		"new mounted file":      {files{"a/conf/b/b.conf": "2"}, 1},
		"new mounted directory": {files{"a/data/a": "1"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var l load.Loader
			mustLoad(t, &l, treeOf(t, base))
			before, changed := l.Stats().Parsed, maps.Clone(base)
			maps.Copy(changed, tc.change)
			got := loadtest.Describe(t, &l, treeOf(t, changed))
			if rendered := l.Stats().Parsed - before; rendered != tc.want {
				t.Errorf("rendered %d, want %d", rendered, tc.want)
			}
			if diff := cmp.Diff(loadtest.Describe(t, new(load.Loader), treeOf(t, changed)), got); diff != "" {
				t.Errorf("the cache changes the result:\n%s", diff)
			}
		})
	}
}

func TestUploadEqualsCommit(t *testing.T) {
	all := files{
		"apps/compose.yaml":  "services: {web: {extends: {file: ../lib/b.yaml, service: b}, volumes: [./conf:/conf]}}",
		"apps/.env":          "TAG=2",
		"apps/conf/.a.yaml":  "a: 1",
		"apps/conf/app.yaml": "{apiVersion: 1, providers: []}",
		"lib/b.yaml":         "services: {b: {image: 'b:${TAG}', env_file: b.env}}",
		"lib/b.env":          "A=1",
	}
	r, upload := loadtest.NewRepo(t), map[string][]byte{}
	tree := r.At(r.Files(all), "apps")
	var l load.Loader
	mustLoad(t, &l, tree)
	for _, e := range mustLoad(t, &l, tree).Sources { // from the cache
		upload[e.Path] = []byte(all[e.Path])
	}
	got := loadtest.Describe(t, new(load.Loader), filetree.FilesBelow(upload, "apps", "apps"))
	if diff := cmp.Diff(loadtest.Describe(t, &l, tree), got); diff != "" {
		t.Error(diff)
	}
}

func BenchmarkLoad100Projects(b *testing.B) {
	tree := treeOf(b, manyProjects(100))
	b.Run("cold", func(b *testing.B) {
		for b.Loop() {
			mustLoad(b, new(load.Loader), tree)
		}
	})
	b.Run("unchanged", func(b *testing.B) {
		var l load.Loader
		mustLoad(b, &l, tree)
		for b.Loop() {
			mustLoad(b, &l, tree)
		}
	})
}
