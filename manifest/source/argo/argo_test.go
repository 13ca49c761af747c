package argo_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate/render"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/engine"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

func TestMain(m *testing.M) {
	load.ServeChild()
	child.Serve(map[string]child.Job{gotemplate.Job: render.Serve, job.Name: engine.Serve})
	os.Exit(m.Run())
}

const (
	header  = "apiVersion: argoproj.io/v1alpha1\nmetadata: {name: shop, namespace: argocd}\n"
	url     = "repoURL: https://example.com/infra.git"
	automat = "syncPolicy: {automated: {prune: true}, syncOptions: [CreateNamespace=true]}"
)

func configMap(name, data string) string {
	return fmt.Sprintf("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: %s\ndata: {%s}\n", name, data)
}

// application returns an Application whose spec begins on line 5.
func application(spec string) string {
	return header + "kind: Application\nspec:\n  " + spec + "\n  destination: {namespace: shop}\n  " + automat + "\n"
}

// applicationSet returns a set whose Applications deploy the directory base to a namespace of their name.
func applicationSet(settings, name string) string {
	return header + "kind: ApplicationSet\nspec:\n  " + settings + "\n  template:\n    metadata: {name: '" + name +
		"'}\n    spec:\n      source: {" + url + ", path: base}\n" +
		"      destination: {namespace: '" + name + "'}\n      " + automat + "\n"
}

// loadPath loads the directory cluster of a repository. It returns the ConfigMaps and the problems, as text.
func loadPath(t *testing.T, cluster, more map[string]string) (lines []string) {
	t.Helper()
	texts := map[string]string{
		"cluster/mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: test}\n" +
			"spec: {repositoryURLs: ['git@example.com:infra'], charts: ['apps/*']}\n",
		"base/a.yaml":             configMap("a", ""),
		"base/values.yaml":        "replicas: 1\n",
		"base/sub/b.yaml":         configMap("b", ""),
		"envs/eu/config.json":     `{"cluster": {"size": 2}}`,
		"envs/us/config.json":     `{"cluster": {"size": 3}}`,
		"envs/Old_One/.keep":      "",
		"kust/kustomization.yaml": "resources: [a.yaml]\n",
		"kust/a.yaml":             configMap("a", ""),
		"chart/Chart.yaml":        "apiVersion: v2\nname: web\nversion: 1.0.0\n",
		"chart/values.yaml":       "{a: chart, b: chart, c: chart, d: chart}\n",
		"chart/templates/a.yaml": configMap("{{ .Release.Name }}",
			"v: '{{ .Values.a }} {{ .Values.b }} {{ .Values.c }} {{ .Values.d }}'"),
		"prod.yaml": "{b: file, c: file, d: file}\n",
	}
	maps.Copy(texts, more)
	for name, text := range cluster {
		texts["cluster/"+name] = text
	}
	files := map[string][]byte{}
	for name, text := range texts {
		files[name] = []byte(text)
	}
	set, problems, err := new(load.Loader).Load(t.Context(), filetree.FilesBelow(files, "cluster", "cluster"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		lines = append(lines, fmt.Sprintf("%s:%d: %s", p.Path, p.Line, p.Message))
	}
	for _, o := range set.Objects {
		if o.ID.Kind == "ConfigMap" {
			_, value, _ := strings.Cut(string(o.Declared), `"v":"`)
			value, _, _ = strings.Cut(value, `"`)
			lines = append(lines, strings.TrimSpace(o.ID.String()+" "+value))
		}
	}
	return lines
}

func TestSourcesAndGenerators(t *testing.T) {
	const goTemplate = "goTemplate: true\n  "
	const list = "{list: {elements: [{env: a, size: x}, {env: b, size: z}]}}"
	for name, c := range map[string]struct{ manifest, want string }{
		"directory": {application("source: {" + url + ", path: base}"), "shop/a"},
		"recursive": {application("source: {" + url + ", path: base, directory: {recurse: true}}"), "shop/a,shop/b"},
		"excluded": {
			application("source: {" + url + ", path: base, directory: {recurse: true, exclude: '{a,c}.*'}}"), "shop/b",
		},
		"kustomize": {application("source: {" + url + ", path: kust, kustomize: {namePrefix: x-}}"), "shop/x-a"},
		"helm": {
			application("sources:\n  - {" + url + ", ref: own}\n  - {" + url + ", path: chart, helm: {valueFiles: " +
				"[$own/prod.yaml], valuesObject: {c: inline, d: inline}, parameters: [{name: d, value: set}]}}"),
			"shop/shop chart file inline set",
		},
		"list": {applicationSet("generators: ["+list+"]", "{{env}}-{{ size }}"), "a-x/a,b-z/a"},
		"selector": {
			applicationSet("generators: [{list: {elements: [e: a, e: b]}, selector: {matchLabels: {e: b}}}]", "{{e}}"),
			"b/a",
		},
		"directories": {
			applicationSet("generators: [git: {"+url+", directories: [path: envs/*, {path: envs/us, exclude: true}]}]",
				"{{path[0]}}-{{path.basenameNormalized}}"),
			"envs-eu/a,envs-old-one/a",
		},
		"files": {
			applicationSet(goTemplate+"generators: [git: {"+url+", files: [path: 'envs/**/config.json']}]",
				"{{index .path.segments 1}}-{{add1 .cluster.size}}"),
			"eu-3/a,us-4/a",
		},
		"matrix": {
			applicationSet(goTemplate+"generators: [matrix: {generators: ["+list+", clusters: {}]}]",
				"{{.env}}-{{.name}}"),
			"a-in-cluster/a,b-in-cluster/a",
		},
		"merge": {
			applicationSet("generators: [merge: {mergeKeys: [env], generators: ["+list+
				", list: {elements: [{env: b, size: big}, {env: c, size: big}]}]}]", "{{env}}-{{size}}"),
			"a-x/a,b-big/a",
		},
	} {
		got := loadPath(t, map[string]string{"app.yaml": c.manifest}, nil)
		if diff := cmp.Diff(strings.Split(c.want, ","), got); diff != "" {
			t.Errorf("%s: -want +got:\n%s", name, diff)
		}
	}
}

func TestRefusals(t *testing.T) {
	inProject := application("project: shop\n  source: {" + url + ", path: base}")
	project := func(limits string) string {
		return inProject + "---\n" + header + "kind: AppProject\nspec: {" + limits + "}\n"
	}
	const everywhere = "destinations: [{server: '*', namespace: '*'}], "
	for manifest, want := range map[string]string{
		application("source: {" + url + ", path: none}"):                              "5: there is no such file",
		application("source: {" + url + ", path: ../x}"):                              "app.yaml:5: points outside",
		application("source: {" + url + ", path: base, plugin: {name: x}}"):           "app.yaml:5: is not supported",
		application("source: {" + url + ", paht: base}"):                              `did you mean "path"`,
		applicationSet("generators: [pullRequest: {github: {repo: x}}]", "x"):         "app.yaml:5: is not supported",
		applicationSet("generators: [list: {elements: [{}, {}]}]", "x"):               "its own name",
		applicationSet("goTemplate: true\n  generators: [clusters: {}]", "{{ now }}"): "app.yaml:8: the template fails",

		strings.Replace(inProject, "{namespace: shop}", "{name: prod}", 1): "names another cluster",

		inProject: "AppProject argocd/shop is not declared",
		project(everywhere + "sourceRepos: ['*', '!https://example.com/*']"):                    "sourceRepos",
		project("sourceRepos: ['*'], destinations: [{name: '*', namespace: 'team-*'}]"):         "destinations",
		project(everywhere + "sourceRepos: ['*'], namespaceResourceBlacklist: [kind: Config*]"): "Blacklist",
	} {
		got := loadPath(t, map[string]string{"app.yaml": manifest}, nil)
		if !slices.ContainsFunc(got, func(line string) bool { return strings.Contains(line, want) }) {
			t.Errorf("%s\ngot %q, want %q", manifest, got, want)
		}
	}
}

func TestApplicationThatManagesItselfIsReadOnce(t *testing.T) {
	got := loadPath(t, map[string]string{
		"root.yaml": application("source: {" + url + ", path: cluster}"),
		"own.yaml":  configMap("own", ""),
	}, nil)
	if diff := cmp.Diff([]string{"shop/own"}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestListedChartsAreInstalled(t *testing.T) {
	chart := "apiVersion: v2\nname: x\nversion: 1.0.0\n"
	template := configMap("{{ .Release.Name }}", "")
	got := loadPath(t, map[string]string{
		"apps/wiki/Chart.yaml":       chart,
		"apps/wiki/templates/a.yaml": template,
		"other/Chart.yaml":           chart,
		"other/templates/a.yaml":     template,
	}, nil)
	if diff := cmp.Diff([]string{"wiki/wiki"}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	atRoot := map[string]string{"Chart.yaml": chart, "templates/a.yaml": template}
	if problems := loadtest.ProblemsOf(t, atRoot); problems != "" {
		t.Errorf("a chart at the root: %s", problems)
	}
}
