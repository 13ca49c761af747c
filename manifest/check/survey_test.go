package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestMainComponentDecidesTheVerdict(t *testing.T) {
	const settings = "spec: {namespaces: [argocd], repositoryURLs: ['https://example.com/ops.git'], " +
		"skip: [{kind: GrafanaDashboard}]}"
	for charts, want := range map[string]string{
		"trust-manager cert-manager": "BuiltIn [cert-manager without trust-manager without GrafanaDashboard]",
		"longhorn metallb":           "CannotRun [longhorn writes to the API",
		"":                           "Runs [without GrafanaDashboard]",
	} {
		kustomization := "resources: [a.yaml]\nhelmCharts:\n"
		for chart := range strings.FieldsSeq(charts) {
			kustomization += "- {name: " + chart + ", repo: 'https://example.com', version: 1.0.0}\n"
		}
		files := map[string]string{
			"mainstay.yaml":   loadtest.ManifestOf("mainstay.dev/v1alpha1", "Cluster", "name: c", settings),
			".mainstayignore": "/app\n",
			"app.yaml": loadtest.ManifestOf("argoproj.io/v1alpha1", "Application",
				"name: cert-manager, namespace: argocd", "spec: {project: default, destination: {name: in-cluster}, "+
					"source: {repoURL: 'https://example.com/ops.git', path: app}}"),
			"app/kustomization.yaml": kustomization,
			"app/a.yaml": loadtest.ConfigMap("a") + "---\n" +
				loadtest.ManifestOf("grafana.integreatly.org/v1beta1", "GrafanaDashboard", "name: a", ""),
		}
		tree := map[string][]byte{}
		for name, text := range files {
			tree[name] = []byte(text)
		}
		loader := load.Loader{Survey: true}
		set, problems, err := loader.Load(t.Context(), load.Files(tree, ""))
		if err != nil || len(problems) > 0 {
			t.Fatal(err, problems)
		}
		v := set.Survey.Applications[0]
		if got := fmt.Sprint(v.Status, " ", v.Reasons); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", charts, got, want)
		}
	}
}

func TestUnsupportedObjectOfKustomizationPointsToSkip(t *testing.T) {
	got := loadtest.ProblemsOf(t, map[string]string{
		"kustomization.yaml": "resources: [a.yaml]\n",
		"a.yaml": loadtest.ManifestOf("example.com/v1api20230131", "Widget", "name: a", "") + "---\n" +
			loadtest.ManifestOf("networking.k8s.io/v1", "ServiceCIDR", "name: a", ""),
	})
	if strings.Count(got, "or add it to spec.skip in mainstay.yaml") != 2 {
		t.Errorf("problems:\n%s", got)
	}
}

func TestGenerationOfFluxObjectHasNoEffect(t *testing.T) {
	loadtest.OneFile([]string{
		loadtest.ManifestOf("source.toolkit.fluxcd.io/v1", "HelmRepository", "name: a, generation: 2",
			"spec: {url: 'https://example.com'}"),
	}, "metadata.generation: has no effect").Check(t)
}

func TestHelmHookIsNamedByItsPrefix(t *testing.T) {
	set, problems := loadtest.Load(t, map[string]string{
		"a.yaml": loadtest.ManifestOf("batch/v1", "Job", "generateName: sql-, annotations: {helm.sh/hook: pre-install}",
			"spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: 'c:1'}]}}}"),
	})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	wantObjects(t, set, "Job default/sql")
}

func TestVerdictIncludesPoliciesThatOtherProblemsTurnOff(t *testing.T) {
	const policy = "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, " +
		"metadata: {name: a}, spec: {validations: [expression: \"object.metadata.name != 'bad'\"], " +
		"matchConstraints: {resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], " +
		"resources: [pods]}]}}}\n---\n{apiVersion: admissionregistration.k8s.io/v1, " +
		"kind: ValidatingAdmissionPolicyBinding, metadata: {name: a}, spec: {policyName: a, validationActions: [Deny]}}"
	loader := load.Loader{Survey: true}
	set, _, err := loader.Load(t.Context(), load.Files(map[string][]byte{
		"policy.yaml": []byte(policy),
		"a.yaml":      []byte(loadtest.PodNamed("bad", "") + "---\n" + loadtest.PodNamed("broken", "unknown: 1")),
	}, ""))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, b := range set.Survey.Blockers {
		got = append(got, b.Object.Name)
	}
	if fmt.Sprint(got) != "[broken bad]" {
		t.Errorf("blocked: %q, want broken and bad", got)
	}
}
