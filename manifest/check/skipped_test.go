package check_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func withSettings(spec string, documents []string, want ...string) loadtest.NoteCase {
	tc := loadtest.OneFile(documents, want...)
	tc.Files["mainstay.yaml"] = loadtest.ManifestOf("mainstay.dev/v1alpha1", "Cluster", "name: c", "spec: {"+spec+"}")
	return tc
}

func wantObjects(t *testing.T, set load.Set, want ...string) {
	t.Helper()
	var got []string
	for _, o := range set.Objects {
		got = append(got, fmt.Sprintf("%s %s", o.Kind.Kind, o.ID))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("objects:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestKnownKindsNeedNoDefinition(t *testing.T) {
	set := loadtest.OneFile([]string{
		loadtest.ManifestOf("monitoring.coreos.com/v1", "ServiceMonitor", "name: a", "spec: {endpoints: []}"),
		loadtest.ManifestOf("monitoring.coreos.com/v1", "PrometheusRule", "name: b", ""),
		loadtest.ManifestOf("source.toolkit.fluxcd.io/v1beta2", "HelmRepository", "name: c, namespace: flux-system",
			"spec: {url: 'https://example.com'}"),
	}, "ServiceMonitor default/a: is only stored", "PrometheusRule default/b: is only stored").Check(t)
	wantObjects(t, set,
		"CustomResourceDefinition helmrepositories.source.toolkit.fluxcd.io",
		"CustomResourceDefinition prometheusrules.monitoring.coreos.com",
		"CustomResourceDefinition servicemonitors.monitoring.coreos.com",
		"HelmRepository flux-system/c", "Namespace flux-system", "PrometheusRule default/b", "ServiceMonitor default/a")
}

func TestSkipRemovesObjectsWithTheirProblems(t *testing.T) {
	const rules = "skip: [{group: '*.cnpg.io'}, {kind: Pod, name: 'b*n'}, {kind: APIService}, {name: absent}]"
	set := withSettings(rules, []string{
		loadtest.ManifestOf("postgresql.cnpg.io/v1", "Cluster", "name: db", ""),
		loadtest.ManifestOf("apiregistration.k8s.io/v1", "APIService", "name: v1.example.com", ""),
		loadtest.PodNamed("broken", "unknown: 1"),
		loadtest.PodNamed("web", ""),
	}, "spec.skip[0]: 1 skipped", "spec.skip[1]: 1 skipped", "spec.skip[2]: 1 skipped", "matches nothing").Check(t)
	wantObjects(t, set, "Cluster c", "Pod default/web")
}

func TestSettingsSupplyNamespacesAndIngressClasses(t *testing.T) {
	set := withSettings("namespaces: [shop, own, default], ingressClasses: [internal]", []string{
		loadtest.ManifestOf("v1", "Namespace", "name: own", ""),
		loadtest.ManifestOf("v1", "ConfigMap", "name: a, namespace: shop", ""),
		loadtest.ManifestOf("networking.k8s.io/v1", "IngressClass", "name: internal", "spec: {controller: a.io/b}"),
	}).Check(t)
	wantObjects(t, set, "Cluster c", "ConfigMap shop/a", "IngressClass internal", "Namespace own", "Namespace shop")
	for _, o := range set.Objects {
		if want := o.ID.Name == "shop" || o.ID.Name == "internal"; o.IsSupplied() != want {
			t.Errorf("%s: supplied = %t, want %t", o.ID, o.IsSupplied(), want)
		}
	}
}
