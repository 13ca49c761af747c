package decode_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// Charts print these forms, and Kubernetes accepts them. Each must declare the same as the plain form.
func TestChartOutputDecodesAsInKubernetes(t *testing.T) {
	set := func(fields string) string {
		return loadtest.ManifestOf("apps/v1", "StatefulSet", "name: db",
			"spec: {"+fields+"selector: {matchLabels: {a: b}}, "+
				"template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: c}]}}}")
	}
	service := func(metadata, fields, port string) string {
		return loadtest.ManifestOf("v1", "Service", "name: s"+metadata, "spec: {"+fields+"ports: [{port: 80"+port+"}]}")
	}
	limited := func(limits string) string {
		return loadtest.PodWith("resources: {limits: {memory: 1Gi" + limits + "}}")
	}
	role := func(metadata string) string {
		return loadtest.ManifestOf(loadtest.RBACV1, "ClusterRole", "name: r"+metadata, "")
	}
	account := func(fields string) string { return loadtest.ManifestOf("v1", "ServiceAccount", "name: a", fields) }
	secret := func(value string) string {
		return loadtest.ManifestOf("v1", "Secret", "name: s, annotations: {a: "+value+"}", "data: {k: "+value+"}")
	}
	for name, tc := range map[string]struct{ printed, plain, note string }{
		"empty choices of a set": {printed: set(`podManagementPolicy: "", `), plain: set("")},
		"empty choices of a Service": {
			printed: service("", `type: "", ipFamilyPolicy: "", `, `, protocol: ""`),
			plain:   service("", "", ""),
		},
		"empty scheduler": {printed: loadtest.PodNamed("p", `schedulerName: ""`), plain: loadtest.PodNamed("p", "")},
		"finalizer": {
			printed: service(", finalizers: [service.kubernetes.io/load-balancer-cleanup]", "", ""),
			plain:   service("", "", ""),
		},
		"namespace of a ClusterRole": {printed: role(", namespace: shop"), plain: role("")},
		"secrets of an account":      {printed: account("secrets: [{name: a}]"), plain: account("")},
		"limit without a value":      {printed: limited(", cpu: null"), plain: limited("")},
		"text without a value": {
			printed: secret("null"),
			plain:   secret(`""`),
			note:    "a.yaml:3:35: Secret default/s … has no value, so it is empty … (and 1 more)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var notes []string
			if tc.note != "" {
				notes = []string{tc.note}
			}
			got, want := loadtest.OneFile([]string{tc.printed}, notes...).Check(t),
				loadtest.OneFile([]string{tc.plain}).Check(t)
			if diff := cmp.Diff(string(want.Objects[0].Declared), string(got.Objects[0].Declared)); diff != "" {
				t.Errorf("declared, -want +got:\n%s", diff)
			}
			if diff := cmp.Diff(want.Objects[0].Object, got.Objects[0].Object); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestBindingsOfChartsAreAcceptedWithANote(t *testing.T) {
	const account = "kind: ServiceAccount, name: a, namespace: default"
	inSystem := func(binding string) string {
		return strings.Replace(binding, "name: b", "name: b, namespace: kube-system", 1)
	}
	const role = "name: extension-apiserver-authentication-reader"
	reader := inSystem(loadtest.BindingTo("kind: Role, "+role, account))
	declared := loadtest.ManifestOf(loadtest.RBACV1, "Role", role+", namespace: kube-system", "")
	everywhere := strings.Replace(loadtest.BindingTo("kind: ClusterRole, name: view", account), "Role", "ClusterRole",
		1)
	loadtest.CheckNotes(t, map[string]loadtest.NoteCase{
		"Role":     loadtest.OneFile([]string{reader}, "roleRef.name: grants nothing: Role kube-system/extension"),
		"declared": loadtest.OneFile([]string{reader, declared}),
		"ClusterRole": loadtest.OneFile([]string{loadtest.BindingTo("kind: ClusterRole, name: 'system:heapster'",
			account)}, "nothing"),
		"namespace": loadtest.OneFile([]string{inSystem(everywhere)},
			"metadata.namespace … granted in all namespaces"),
	})
}

func TestForeignKindIsNotMistakenForBuiltIn(t *testing.T) {
	for written, want := range map[string]string{
		"postgresql.cnpg.io/v1 Cluster":      "even with its CustomResourceDefinition: no database",
		"networking.istio.io/v1 Gateway":     "there is no service mesh",
		"acid.zalan.do/v1 postgresql":        "postgresql x: kind postgresql (acid.zalan.do/v1) is not supported",
		"serving.knative.dev/v1 Service":     "add its CustomResourceDefinition",
		"cluster.x-k8s.io/v1 Cluster":        "add its CustomResourceDefinition",
		"example.com/v1 Rule":                "Rule x: kind Rule (example.com/v1)",
		"mainstay.io/v1alpha1 Cluster":       "want apiVersion: mainstay.dev/v1alpha1",
		"rbac.authorization.k8s.com/v1 Role": "want apiVersion: rbac.authorization.k8s.io/v1",
		"rbac.k8s.io/v1 Role":                "want apiVersion: rbac.authorization.k8s.io/v1",
	} {
		version, kind, _ := strings.Cut(written, " ")
		got := loadtest.ProblemsOf(t, map[string]string{"a.yaml": loadtest.ManifestOf(version, kind, "name: x", "")})
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %swant %s", written, got, want)
		}
	}
}

func TestKindOfAnotherGroupIsPointedToTheSupportedOne(t *testing.T) {
	for written, want := range map[string]string{
		"helm.cattle.io/v1 HelmChart":                   "use a HelmRelease",
		"helm.fluxcd.io/v1 HelmRelease":                 "helm.toolkit.fluxcd.io/v2",
		"app.k8s.io/v1beta1 Application":                "argoproj.io/v1alpha1",
		"azmonitoring.coreos.com/v1 PodMonitor":         "apiVersion monitoring.coreos.com/v1",
		"kustomize.config.k8s.io/v1beta1 Kustomization": "name its file kustomization.yaml",
	} {
		version, kind, _ := strings.Cut(written, " ")
		got := loadtest.ProblemsOf(t, map[string]string{"a.yaml": loadtest.ManifestOf(version, kind, "name: x", "")})
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %swant %s", written, got, want)
		}
	}
}
