package kustomize_test

import (
	"fmt"
	"maps"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// placesOf returns the place of each object of a tree.
func placesOf(t *testing.T, l *load.Loader, tree load.Tree) map[string]string {
	t.Helper()
	set, problems, err := l.Load(t.Context(), tree)
	if err != nil || len(problems) > 0 {
		t.Fatalf("problems %v, err %v", problems, err)
	}
	places := map[string]string{}
	for _, o := range set.Objects {
		places[o.Kind.Kind+" "+o.ID.String()] = fmt.Sprintf("%s:%d", o.Path, o.Line)
	}
	return places
}

func TestKustomizationsThatNoOtherUsesAreBuilt(t *testing.T) {
	tree := map[string]string{
		"ns.yaml":                        "apiVersion: v1\nkind: Namespace\nmetadata: {name: east}\n",
		"plain/a.yaml":                   loadtest.ConfigMap("plain"),
		"base/kustomization.yaml":        "resources: [a.yaml]\n",
		"base/a.yaml":                    loadtest.ConfigMap("a"),
		"base/unused.yaml":               loadtest.ConfigMap("unused"),
		"base/samples/b.yaml":            loadtest.ConfigMap("sample"),
		"east/kustomization.yml":         "resources: [../base]\nnamespace: east\n",
		"west/Kustomization":             "resources: [../base]\nnamePrefix: west-\ncomponents: [../extra]\n",
		"extra/kustomization.yaml":       "kind: Component\nresources: [e.yaml]\n",
		"extra/e.yaml":                   loadtest.ConfigMap("e"),
		"unused-component/Kustomization": "kind: Component\nresources: [c.yaml]\n",
		"unused-component/c.yaml":        loadtest.ConfigMap("c"),
		"old/kustomization.yaml":         "resources: [o.yaml]\nnamePrefix: old-\n",
		"old/o.yaml":                     loadtest.ConfigMap("o"),
		"old/.mainstayignore":            "kustomization.yaml\n",
		"objects/kustomization.yaml":     loadtest.ConfigMap("in-a-file-of-that-name"),
		"empty/kustomization.yaml":       "# nothing yet\n",
		"empty/beside.yaml":              loadtest.ConfigMap("beside-nothing"),
		"files/kustomization.yaml":       "configMapGenerator:\n- name: x\n  files: [values.yaml]\n",
		"files/values.yaml":              "no: manifest\n",
	}
	want := map[string]string{
		"Namespace east":                           "ns.yaml:1",
		"ConfigMap default/plain":                  "plain/a.yaml:1",
		"ConfigMap east/a":                         "base/a.yaml:1",
		"ConfigMap default/west-a":                 "base/a.yaml:1",
		"ConfigMap default/west-e":                 "extra/e.yaml:1",
		"ConfigMap default/o":                      "old/o.yaml:1",
		"ConfigMap default/in-a-file-of-that-name": "objects/kustomization.yaml:1",
		"ConfigMap default/beside-nothing":         "empty/beside.yaml:1",
		"ConfigMap default/x-m2hh722dbc":           "files/kustomization.yaml:2",
	}
	r := loadtest.NewRepo(t)
	got := placesOf(t, &load.Loader{}, r.At(r.Files(tree), ""))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}

	// --path selects one overlay. Its base lies outside that path. The only unlisted file read is mainstay.yaml.
	tree["west/mainstay.yaml"] = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: c}\n"
	tree["west/more.yaml"] = loadtest.ConfigMap("more")
	tree["west/more/kustomization.yaml"] = "resources: [none.yaml]\n"
	want = map[string]string{
		"Cluster c":                "west/mainstay.yaml:1",
		"ConfigMap default/west-a": "base/a.yaml:1",
		"ConfigMap default/west-e": "extra/e.yaml:1",
	}
	if diff := cmp.Diff(want, placesOf(t, &load.Loader{}, r.At(r.Files(tree), "west"))); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// Repositories written before Mainstay supported kustomize must keep their meaning.
func TestKustomizationWithoutExtensionIsSkippedInPlainTree(t *testing.T) {
	r := loadtest.NewRepo(t)
	tree := r.Files(map[string]string{
		"app/Kustomization": "resources: [a.yaml]\nnamePrefix: x-\n",
		"app/a.yaml":        loadtest.ConfigMap("a"),
		"app/b.yaml":        loadtest.ConfigMap("b"),
	})
	set, problems, err := (&load.Loader{}).Load(t.Context(), r.At(tree, ""))
	if err != nil || len(problems) > 0 {
		t.Fatalf("problems %v, err %v", problems, err)
	}
	var names []string
	for _, o := range set.Objects {
		names = append(names, o.Object.GetName())
	}
	if diff := cmp.Diff([]string{"a", "b"}, names); diff != "" {
		t.Errorf("objects (-want +got):\n%s", diff)
	}
	if len(set.Notes) != 1 || set.Notes[0].Path != "app/Kustomization" {
		t.Errorf("notes = %v, want one on app/Kustomization", set.Notes)
	}
}

func TestProblemsOfBuiltObjectsPointToInputs(t *testing.T) {
	files := map[string]string{
		"base/kustomization.yaml": "resources: [web.yaml]\n",
		"base/web.yaml":           loadtest.Deployment("web") + "        imagePullPolicy: Sometimes\n",
		"app/kustomization.yaml": `resources: [../base]
namespace: nowhere
images:
- name: nginx
  newTag: "not a tag"
labels:
- pairs: {team: "a b"}
configMapGenerator:
- name: settings
  literals: [a=b, "bad key=1"]
patches:
- path: merge.yaml
- target: {kind: Deployment}
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/workingDir
      value: {}
`,
		"app/merge.yaml": `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: -3
  template:
    spec:
      containers:
      - name: side
        image: side
        env: [{name: A, valueFrom: {configMapKeyRef: {name: gone, key: a}}}]
      - name: main
        ports:
        - containerPort: 99999
`,
	}
	places := map[string]string{}
	r := loadtest.NewRepo(t)
	_, problems, err := new(load.Loader).Load(t.Context(), r.At(r.Files(files), ""))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		places[p.Field] += fmt.Sprintf("%s:%d", p.Path, p.Line)
	}
	const container = "spec.template.spec.containers"
	want := map[string]string{
		"metadata.namespace":                               "app/kustomization.yaml:2app/kustomization.yaml:2",
		"metadata.labels":                                  "app/kustomization.yaml:7app/kustomization.yaml:7",
		"data[bad key]":                                    "app/kustomization.yaml:10",
		"spec.replicas":                                    "app/merge.yaml:5",
		container + "[1].image":                            "app/kustomization.yaml:5",
		container + "[1].imagePullPolicy":                  "base/web.yaml:13",
		container + "[0].workingDir":                       "app/kustomization.yaml:17",
		container + "[1].ports[0].containerPort":           "app/merge.yaml:14",
		container + "[0].env[0].valueFrom.configMapKeyRef": "app/merge.yaml:11",
	}
	if diff := cmp.Diff(want, places); diff != "" {
		t.Errorf("-want +got:\n%s\n%v", diff, problems)
	}
}

func TestOverlappingOverlaysAreReportedOnce(t *testing.T) {
	got := loadtest.ProblemsOf(t, map[string]string{
		"base/kustomization.yaml": "resources: [a.yaml, b.yaml]\n",
		"base/a.yaml":             loadtest.ConfigMap("a"),
		"base/b.yaml":             loadtest.ConfigMap("b"),
		"prod/kustomization.yaml": "resources: [../base]\n",
		"test/kustomization.yaml": "resources: [../base]\n",
	})
	const want = "test/kustomization.yaml:1:1: builds ConfigMap default/a, as does prod/kustomization.yaml: " +
		"select one of the two directories with --path, or give them different namespaces\n"
	if got != want {
		t.Errorf("got %s", got)
	}
}

func TestPositionOfABuiltFieldIsWhereItIsSet(t *testing.T) {
	set, problems := loadtest.Load(t, map[string]string{
		"app/kustomization.yaml": "resources: [web.yaml]\npatches: [{path: more.yaml}]\n",
		"app/web.yaml":           loadtest.Deployment("web"),
		"app/more.yaml": "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\n" +
			"spec:\n  replicas: 2\n  selector:\n    matchLabels:\n      app: x\n",
	})
	if len(problems) > 0 || len(set.Objects) != 1 {
		t.Fatal(set.Objects, problems)
	}
	runtime.GC() // drops the cached documents, so positions must be recomputed
	for field, want := range map[string]string{
		"spec.replicas":                          "app/more.yaml:5:3",
		"spec.selector":                          "app/web.yaml:6:3",
		"spec.template.spec.containers[0].image": "app/web.yaml:12:9",
		"metadata.annotations":                   "app/web.yaml:3:1",
	} {
		path, line, column := set.Objects[0].Position(field)
		if got := fmt.Sprintf("%s:%d:%d", path, line, column); got != want {
			t.Errorf("%s is at %s, want %s", field, got, want)
		}
	}
}

func TestKustomizeItselfFetchesAndRunsNothing(t *testing.T) {
	const outside = "refers to something outside this repository"
	const runs = "which is not supported"
	const unlocked, invalid = "run `mainstay lock`", "is not an address that can be fetched"
	for entry, want := range map[string]string{
		"resources: [http://127.0.0.1:1/a.yaml]":                                                          unlocked,
		"resources: ['HTTPS://127.0.0.1:1/a/b']":                                                          unlocked,
		"Resources: ['https:127.0.0.1/a']":                                                                invalid,
		"bases: ['git::https://127.0.0.1:1/a/b']":                                                         unlocked,
		"resources: ['ssh://git@127.0.0.1:1/a/b']":                                                        unlocked,
		"resources: ['git@127.0.0.1:a/b']":                                                                unlocked,
		"resources: ['file:///tmp/a']":                                                                    invalid,
		"resources: ['github.com/a/b?ref=main']":                                                          unlocked,
		"components: ['GitHub.com:a/b']":                                                                  unlocked,
		"crds: [http://127.0.0.1:1/a]":                                                                    outside,
		"configurations: [http://127.0.0.1:1/a]":                                                          outside,
		"openapi: {path: 'http://127.0.0.1:1/a'}":                                                         outside,
		"replacements: [{path: 'http://127.0.0.1:1/a'}]":                                                  outside,
		"patches: [{path: 'http://127.0.0.1:1/a'}]":                                                       outside,
		"patchesJson6902: [{PATH: 'http://127.0.0.1:1/a'}]":                                               outside,
		"patchesStrategicMerge: ['http://127.0.0.1:1/: a']":                                               outside,
		"configMapGenerator: [{name: a, files: ['a=http://127.0.0.1:1/a']}]":                              unlocked,
		"secretGenerator: [{name: a, envs: ['http://127.0.0.1:1/a']}]":                                    outside,
		"secretGenerator: [{name: a, env: 'http://127.0.0.1:1/a'}]":                                       outside,
		"transformers: ['http://127.0.0.1:1/a']":                                                          outside,
		"transformers: ['{apiVersion: builtin, kind: PatchTransformer, path: \"http://127.0.0.1:1/a\"}']": outside,
		"generators: ['{apiVersion: builtin, kind: SecretGenerator, files: [http://127.0.0.1:1/a]}']":     outside,
		"generators: [plugin.yaml]":                                                                       runs,
		"validators: ['{apiVersion: v1, kind: X, metadata: {name: a}}']":                                  runs,
		"helmCharts: [{name: a, repo: 'http://127.0.0.1:1'}]":                                             unlocked,
		"generators: ['{apiVersion: builtin, kind: HelmChartInflationGenerator}']":                        runs,
	} {
		got := loadtest.ProblemsOf(t, map[string]string{
			"app/kustomization.yaml": "namePrefix: a-\n" + entry + "\n",
			"app/plugin.yaml": "apiVersion: example.com/v1\nkind: Run\nmetadata:\n  name: a\n  annotations:\n" +
				"    config.kubernetes.io/function: 'exec: {path: ./run}'\n",
		})
		one := strings.Count(got, "\n") == 1 && strings.HasPrefix(got, "app/kustomization.yaml:2:")
		if !one || !strings.Contains(got, want) {
			t.Errorf("%s: %s", entry, got)
		}
	}
}

func TestKustomizationCannotUseForbiddenFiles(t *testing.T) {
	files := map[string]string{
		"app/dir/kustomization.yaml": "resources: [a.yaml]\n",
		"app/dir/a.yaml":             loadtest.ConfigMap("a"),
		"beside.yaml":                loadtest.ConfigMap("beside"),
		"app/lfs.bin":                "version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 1\n",
		"plain/a.yaml":               loadtest.ConfigMap("plain"),
		"app/list.yaml":              "- a\n",
		"round/kustomization.yaml":   "resources: [../round2]\n",
		"round2/kustomization.yaml":  "resources: [../round]\n",
	}
	for entry, want := range map[string]string{
		"resources: [../../outside.yaml]":                   "points outside the repository",
		"resources: [/etc/hostname]":                        "is an absolute path",
		"resources: [../beside.yaml]":                       "is outside this kustomization's directory",
		"resources: [nothing.yaml]":                         "there is no such file or directory",
		"resources: [../plain]":                             "is a directory without a kustomization",
		"components: [dir]":                                 "is not a component",
		"configMapGenerator: [{name: a, files: [dir]}]":     "is a directory",
		"configMapGenerator: [{name: a, files: [lfs.bin]}]": "is a Git LFS pointer",
		"secretGenerator: [{name: a, literals: [hunter2]}]": "must have the form KEY=VALUE",
		"resources: [../round]":                             "refers back to this kustomization",
		"namespace: [a]":                                    "must be text, not a list",
		"transformers: [list.yaml]":                         "is not the configuration of a plugin",
		"resource: [a]":                                     `did you mean "resources"?`,
	} {
		all := maps.Clone(files)
		all["app/kustomization.yaml"] = entry + "\n"
		r := loadtest.NewRepo(t)
		_, problems, err := new(load.Loader).Load(t.Context(), r.At(r.Files(all), "app"))
		if err != nil || len(problems) != 1 || !strings.Contains(problems[0].Message, want) {
			t.Errorf("%s: problems %v, err %v", entry, problems, err)
		}
	}
}

func TestKustomizationMessagesRedactSecrets(t *testing.T) {
	for name, kustomization := range map[string]string{
		"literal":   "secretGenerator: [{name: a, literals: [hunter2]}]\n",
		"number":    "secretGenerator: [{name: a, literals: [90210]}]\n",
		"field":     "secretGenerator:\n- name: a\n  hunter2: x\n",
		"env file":  "secretGenerator: [{name: a, envs: [env]}]\n",
		"same keys": "secretGenerator: [{name: a, literals: [a=hunter2, a=hunter2]}]\n",
		"patch":     "resources: [s.yaml]\npatches: [{patch: hunter2}]\n",
		"broken":    "resources: [s.yaml]\npatches:\n- patch: |-\n    kind: Secret\n    data: [hunter2\n",
		"wrong type": "resources: [s.yaml]\npatches:\n- patch: |-\n" +
			"    {apiVersion: v1, kind: Secret, metadata: {name: s}, data: [hunter2]}\n",
		"JSON patch": "resources: [s.yaml]\npatches:\n- target: {kind: Secret}\n" +
			"  patch: '[{op: hunter2, path: /data/hunter2}]'\n",
		"replacement": "resources: [s.yaml]\nreplacements:\n- source: {kind: Secret, name: s, fieldPath: data.a}\n" +
			"  targets:\n  - {select: {kind: Secret}, fieldPaths: [metadata.name.x]}\n",
		"transformer": "resources: [s.yaml]\ntransformers:\n- |-\n" +
			"  {apiVersion: builtin, kind: SecretGenerator, metadata: {name: a}, literals: hunter2}\n",
	} {
		got := loadtest.ProblemsOf(t, map[string]string{
			"app/kustomization.yaml": kustomization,
			"app/env":                "hunter2 hunter2\n\xff\n",
			"app/s.yaml":             "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\ndata: {a: aHVudGVyMg==}\n",
		})
		for _, secret := range []string{"hunter2", "90210", "aHVu"} {
			if got == "" || strings.Contains(got, secret) {
				t.Errorf("%s: %q", name, got)
			}
		}
	}
}

func TestKustomizationIsRebuiltOnlyIfInputChanged(t *testing.T) {
	tree := map[string]string{"base/kustomization.yaml": "resources: [a.yaml]\n",
		"base/a.yaml": loadtest.ConfigMap("a")}
	for i := range 20 {
		tree[fmt.Sprintf("o%d/kustomization.yaml", i)] = fmt.Sprintf("resources: [../base]\nnameSuffix: -n%d\n", i)
	}
	r := loadtest.NewRepo(t)
	var l load.Loader
	builds := func() int64 {
		before := l.Stats().Parsed
		placesOf(t, &l, r.At(r.Files(tree), ""))
		return l.Stats().Parsed - before
	}
	first, again := builds(), builds()
	tree["o7/kustomization.yaml"] += "namePrefix: x-\n"
	one := builds()
	tree["base/a.yaml"] = loadtest.ConfigMap("b")
	if all := builds(); first != 20 || again != 0 || one != 1 || all != 20 {
		t.Errorf("built %d, then %d, %d after a change of one, %d after one of the base", first, again, one, all)
	}
}
