package flux_test

import "testing"

func binding(name, role, account string) string {
	return manifest("rbac.authorization.k8s.io/v1", "RoleBinding", name,
		"roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "+role+"}, "+
			"subjects: [{kind: ServiceAccount, namespace: shop, name: "+account+"}]")
}

func TestTenantIsLimitedByItsAccount(t *testing.T) {
	tree := func(role, objects string) files {
		return files{
			"cluster/team.yaml": shop + binding("shop/team", role, "team") +
				kustomization("shop/team", bootstrap+", path: team, serviceAccountName: team"),
			"team/a.yaml":   objects,
			"nested/b.yaml": configMap("default/b", ""),
		}
	}
	role := func(resource string) string {
		return manifest("rbac.authorization.k8s.io/v1", "Role", "shop/r",
			"rules: [{apiGroups: [''], resources: ["+resource+"], verbs: [get]}]")
	}
	withChart := tree("edit", manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "shop/db",
		"spec: {targetNamespace: default, chart: {spec: {chart: ./chart}}}"))
	withChart["chart/Chart.yaml"] = "{apiVersion: v2, name: db, version: 1.0.0}"
	withChart["chart/templates/a.yaml"] = manifest("v1", "Secret", "shop/db", "stringData: {a: x{{ randAlpha 9 }}}")
	run(t, map[string]scenario{
		"own namespace":   {tree("edit", configMap("shop/a", "")), 0, []string{"shop/a"}},
		"read-only role":  {tree("view", configMap("shop/a", "")), 1, []string{"may not create configmaps"}},
		"other namespace": {tree("cluster-admin", configMap("default/a", "")), 1, []string{"team/a.yaml:1:1"}},
		"cluster-scoped": {
			tree("cluster-admin", "{apiVersion: v1, kind: Namespace, metadata: {name: x}}"), 1,
			[]string{"cluster-wide"},
		},
		"binds itself": {
			tree("edit", binding("default/x", "cluster-admin", "team")+configMap("default/a", "")), 2, nil,
		},
		"grants what it holds": {tree("admin", role("secrets")+binding("shop/x", "edit", "other")), 0, nil},
		"escalates": {
			tree("admin", role("nodes")+binding("shop/x", "cluster-admin", "team")), 2, []string{"grants permissions"},
		},
		"another namespace's password": {withChart, 2, []string{"may not create secrets in namespace default"}},
		"nested application": {
			tree("edit", kustomization("shop/nested", bootstrap+", path: nested")), 1, []string{"nested/b.yaml:1:1"},
		},
	})
}

func TestLockdownFlagsApply(t *testing.T) {
	controller := func(flag string) string {
		return manifest("apps/v1", "Deployment", "flux-system/kustomize-controller", `spec: {
			selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [
			{name: manager, image: example.com/fluxcd/kustomize-controller:v1, args: [`+flag+`]}]}}}`)
	}
	instance := manifest("fluxcd.controlplane.io/v1", "FluxInstance", "flux-system/flux",
		"spec: {cluster: {multitenant: true}}")
	tree := func(flux, name, spec string) files {
		return files{
			"cluster/flux.yaml":         "{apiVersion: v1, kind: Namespace, metadata: {name: flux-system}}",
			"cluster/all.yaml":          shop + flux + kustomization(name, bootstrap+", "+spec),
			"apps/a.yaml":               configMap("shop/a", ""),
			"remote/kustomization.yaml": "resources: [https://example.com/a.yaml]",
		}
	}
	run(t, map[string]scenario{
		"default account": {
			tree(controller("--default-service-account=x"), "shop/a", "path: apps"), 1,
			[]string{"ServiceAccount shop/x"},
		},
		"cross-namespace": {
			tree(controller("--no-cross-namespace-refs"), "shop/a", "path: apps"), 1, []string{"is another namespace"},
		},
		"switched off": {tree(controller("--no-cross-namespace-refs=false"), "shop/a", "path: apps"), 0, nil},
		"remote base":  {tree(instance, "flux-system/a", "path: remote"), 1, []string{"--no-remote-bases"}},
		"administrator": {
			tree(instance, "flux-system/a", "path: apps, serviceAccountName: kustomize-controller"), 0,
			[]string{"shop/a"},
		},
	})
}
