package check_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// customObject returns a definition and an object of its kind.
func customObject(group, kind string) string {
	plural := strings.ToLower(kind) + "s"
	spec := "spec: {group: " + group + ", scope: Namespaced, names: {plural: " + plural + ", kind: " + kind + "}, " +
		"versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}"
	return loadtest.ManifestOf("apiextensions.k8s.io/v1", "CustomResourceDefinition", "name: "+plural+"."+group, spec) +
		"---\n" + loadtest.ManifestOf(group+"/v1", kind, "name: x", "")
}

// program returns a Pod whose account has a role with one rule.
func program(rule, podSpec string) string {
	return strings.Join([]string{
		loadtest.ManifestOf(loadtest.RBACV1, "Role", "name: r", "rules: [{"+rule+"}]"),
		loadtest.BindingTo("kind: Role, name: r", "kind: ServiceAccount, name: op"),
		loadtest.ManifestOf("v1", "ServiceAccount", "name: op", ""),
		loadtest.PodNamed("op", "serviceAccountName: op, "+podSpec),
	}, "---\n")
}

func TestCustomObjectsThatNothingActsOnAreNoted(t *testing.T) {
	widget := customObject("example.com", "Widget")
	const widgets = "apiGroups: [example.com], resources: [widgets], verbs: "
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"Argo":      loadtest.OneFile([]string{customObject("argoproj.io", "Rollout")}, "use a Deployment"),
		"database":  loadtest.OneFile([]string{customObject("postgresql.cnpg.io", "Cluster")}, "no database"),
		"unknown":   loadtest.OneFile([]string{widget}, "does not act on objects of example.com"),
		"only read": loadtest.OneFile([]string{widget, program(widgets+"[watch]", "")}),
		"with operator": loadtest.OneFile([]string{widget, program(widgets+"[watch, update]", "")},
			"Pod default/op can read"),
		"only definition": loadtest.OneFile([]string{strings.Split(widget, "---\n")[0]}),
	})
}

func TestRolesThatExpectWritesAreNoted(t *testing.T) {
	with := func(resources, verbs, podSpec string, want ...string) loadtest.NoteCase {
		rule := `apiGroups: [""], resources: [` + resources + "], verbs: [" + verbs + "]"
		return loadtest.OneFile([]string{program(rule, podSpec)}, want...)
	}
	const (
		everybody = `kind: Group, apiGroup: rbac.authorization.k8s.io, name: "system:serviceaccounts:default"`
		writer    = `rules: [{apiGroups: [""], resources: [pods], verbs: [patch]}]`
	)
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"writes": with("events, secrets", "get, update", "",
			"a.yaml:4:57: Role default/r: rules[0].verbs: Pod default/op cannot write secrets:"),
		"wildcards": with(`"*"`, `"*"`, "", "cannot write:"),
		"reads":     with("secrets", "get, list", ""),
		"works":     with("pods/exec, events, tokenreviews", "create", ""),
		"no token":  with("secrets", "update", "automountServiceAccountToken: false"),
		"no Pod": loadtest.OneFile([]string{
			loadtest.ManifestOf(loadtest.RBACV1, "Role", "name: r", writer),
			loadtest.BindingTo("kind: Role, name: r", "kind: ServiceAccount, name: other"),
			loadtest.PodNamed("web", ""),
		}),
		"built in": loadtest.OneFile([]string{loadtest.BindingTo("kind: ClusterRole, name: edit", everybody),
			loadtest.PodNamed("web", "")},
			"RoleBinding default/b: roleRef.name: Pod default/web cannot write"),
		"aggregated": loadtest.OneFile([]string{
			loadtest.ManifestOf(loadtest.RBACV1, "ClusterRole", "name: all",
				"aggregationRule: {clusterRoleSelectors: [{matchLabels: {a: b}}]}"),
			loadtest.ManifestOf(loadtest.RBACV1, "ClusterRole", "name: part, labels: {a: b}", writer),
			loadtest.BindingTo("kind: ClusterRole, name: all", everybody),
			loadtest.PodNamed("web", ""),
		}, "ClusterRole part"),
	})
}
