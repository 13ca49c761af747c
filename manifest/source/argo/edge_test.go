package argo_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	allowAll = "sourceRepos: ['*'], destinations: [{server: '*', namespace: '*'}], " +
		"clusterResourceWhitelist: [{group: '*', kind: '*'}]"
	namedCluster = "---\napiVersion: v1\nkind: Secret\nmetadata:\n  name: own\n  namespace: argocd\n" +
		"  labels: {argocd.argoproj.io/secret-type: cluster}\n" +
		"stringData: {name: prod, server: 'https://kubernetes.default.svc'}\n" +
		"---\napiVersion: v1\nkind: Namespace\nmetadata: {name: argocd}\n"
)

// named returns a document of header with other metadata.
func named(document, name, namespace string) string {
	return strings.Replace(document, "name: shop, namespace: argocd", "name: "+name+", namespace: "+namespace, 1)
}

func projectWith(name, namespace, limits string) string {
	return named("---\n"+header+"kind: AppProject\nspec: {"+limits+"}\n", name, namespace)
}

func from(dir, settings string) string {
	return application("source: {" + url + ", path: " + dir + ", " + settings + "}")
}

func inProject(name, dir string) string {
	return application("project: " + name + "\n  source: {" + url + ", path: " + dir + "}")
}

func TestResultsEqualThoseOfArgoCD(t *testing.T) {
	const known = "{repoURL: 'https://example.com/charts', chart: cert-manager, targetRevision: 1.0.0}"
	const unmatched = "clusters: {selector: {matchLabels: {env: prod}}}"
	more := map[string]string{
		"both/Chart.yaml":         "apiVersion: v2\nname: web\nversion: 1.0.0\n",
		"both/kustomization.yaml": "resources: [../kust]\nnamePrefix: both-\n",
		"kust/unused.yaml":        configMap("unused", ""),
		"envs/eu/deep/.keep":      "",
		".apps/one.yaml":          "name: hidden\n",
		"last/a.yaml":             configMap("a", "v: last"),
	}
	for name, c := range map[string]struct{ manifest, want string }{
		"empty directory settings": {from("kust", "directory: {recurse: false, jsonnet: {}}"), "shop/a"},
		"empty Helm settings":      {from("base", "helm: {}"), "shop/a"},
		"empty kustomize settings": {from("base", "kustomize: {}"), "shop/a"},
		"kustomize before Helm":    {from("both", ""), "shop/both-a"},
		"the last source wins": {
			application("sources: [{" + url + ", path: base}, {" + url + ", path: last}]"), "shop/a last",
		},
		"a built-in source": {application("sources: [" + known + ", {" + url + ", path: base}]"), "shop/a"},
		"a named cluster": {
			strings.Replace(from("base", ""), "{namespace: shop}", "{namespace: shop, name: prod}", 1) + namedCluster,
			"shop/a",
		},
		"** is one level of directories": {
			applicationSet("generators: [git: {"+url+", directories: [path: 'envs/e**']}]", "{{path.basename}}"),
			"eu/a",
		},
		"files in a hidden directory": {
			applicationSet("generators: [git: {"+url+", files: [path: '.apps/*.yaml']}]", "{{name}}"), "hidden/a",
		},
		"a selector for other clusters": {
			applicationSet("generators: [clusters: {}, "+unmatched+"]", "{{name}}"), "in-cluster/a",
		},
		"no elements": {
			applicationSet("generators: [list: {elements: [e: a], elementsYaml: 'null'}]", "{{e}}"), "a/a",
		},
	} {
		got := loadPath(t, map[string]string{"app.yaml": c.manifest}, more)
		if diff := cmp.Diff([]string{c.want}, got); diff != "" {
			t.Errorf("%s: -want +got:\n%s", name, diff)
		}
	}
}

func TestApplicationsBelowAProjectTakeOverTheirFiles(t *testing.T) {
	root := named(inProject("infra", "children"), "root", "argocd")
	got := loadPath(t, map[string]string{
		"root.yaml":    root + projectWith("infra", "argocd", allowAll),
		"shop/cm.yaml": configMap("cm", ""),
	}, map[string]string{"children/shop.yaml": from("cluster/shop", "")})
	if diff := cmp.Diff([]string{"shop/cm"}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestTenantCannotShedItsProject(t *testing.T) {
	const limits = "sourceRepos: ['https://example.com/*'], sourceNamespaces: [shop], " +
		"destinations: [{server: '*', namespace: shop}]"
	admin := named(inProject("team", "tenant"), "team", "shop") + projectWith("team", "argocd", limits)
	elsewhere := strings.Replace(configMap("a", ""), "name: a", "name: a\n  namespace: default", 1)
	for tenant, want := range map[string]string{
		named(from("base", ""), "free", "shop"):                                    "only in Argo CD's namespace",
		elsewhere + projectWith("team", "shop", allowAll):                          "not among the destinations",
		named(application("project: team\n  source: {path: base}"), "own", "shop"): "not among the sourceRepos",
	} {
		got := loadPath(t, map[string]string{"app.yaml": admin}, map[string]string{"tenant/all.yaml": tenant})
		if !slices.ContainsFunc(got, func(line string) bool { return strings.Contains(line, want) }) {
			t.Errorf("%s\ngot %q, want %q", tenant, got, want)
		}
	}
}

func TestMistakesInSetsAndProjectsAreRefused(t *testing.T) {
	const denied = "sourceRepos: ['*'], destinations: [{server: '*', namespace: '*'}, " +
		"{server: '!https://kubernetes.default.svc', namespace: shop}]"
	for manifest, want := range map[string]string{
		inProject("p", "base") + projectWith("p", "argocd", denied):                      "not among the destinations",
		applicationSet("generators: [clusters: {selector: {matchLabels: {a: b}}}]", "x"): "does not match this cluster",
		applicationSet("templatePatch: {spec: {}}\n  generators: [clusters: {}]", "x"):   "must be text",
	} {
		got := loadPath(t, map[string]string{"app.yaml": manifest}, nil)
		if !slices.ContainsFunc(got, func(line string) bool { return strings.Contains(line, want) }) {
			t.Errorf("%s\ngot %q, want %q", manifest, got, want)
		}
	}
}
