package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// privilegeCase is a change of one object. An empty manifest means that the object is not declared.
type privilegeCase struct {
	before, after string
	want          []string
}

func checkPrivileges(t *testing.T, cases map[string]privilegeCase) {
	files := func(manifest string) tree {
		if manifest == "" {
			return tree{{"ns.yaml", namespaceShop}}
		}
		return tree{{"ns.yaml", namespaceShop}, {"a.yaml", manifest}}
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			s := currentStore(t)
			activateDecrypted(t, s, files(tc.before))
			report := planKeyless(t, s, files(tc.after))
			var got []string
			for _, p := range report.Privileges() {
				got = append(got, p.Message)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" || len(report.Objects) != 1 {
				t.Errorf("plan %v; privileges (-want +got):\n%s", summary(report), diff)
			}
		})
	}
}

// withPodFields returns a Deployment with more fields in its Pod spec and in its container.
func withPodFields(spec, container string) string {
	return strings.NewReplacer(`"web:1"`, `"web:1", `+container, "}]}", "}], "+spec+"}").Replace(webShop)
}

func withSecurity(fields string) string { return withPodFields("", "securityContext: {"+fields+"}") }

func withHostPath(path, readOnly string) string {
	return withPodFields("volumes: [{name: v, hostPath: {path: "+path+"}}]",
		"volumeMounts: [{name: v, mountPath: /v, readOnly: "+readOnly+"}]")
}

func TestPrivilegesOfPods(t *testing.T) {
	privileged := []string{"container web is privileged"}
	encrypted := []string{"may gain privileges through an encrypted value"}
	checkPrivileges(t, map[string]privilegeCase{
		"an ordinary workload": {"", webShop, nil},
		"new and privileged":   {"", withSecurity("privileged: true"), privileged},
		"becomes privileged":   {webShop, withSecurity("privileged: true"), privileged},
		"stays privileged":     {withSecurity("privileged: true"), withSecurity("privileged: true, runAsUser: 1"), nil},
		"is deleted":           {withSecurity("privileged: true"), "", nil},
		"an init container": {
			webShop,
			withPodFields("initContainers: [{name: i, image: i, securityContext: {privileged: true}}]", ""),
			[]string{"container i is privileged"},
		},
		"capabilities": {
			withSecurity("capabilities: {add: [NET_ADMIN]}"),
			withSecurity("capabilities: {add: [CHOWN, cap_sys_admin, NET_ADMIN]}"),
			[]string{"container web adds the capability SYS_ADMIN"},
		},
		"a capability in place of privileged": {
			withSecurity("privileged: true"), withSecurity("capabilities: {add: [SYS_ADMIN]}"), nil,
		},
		"profiles": {
			webShop,
			withPodFields("securityContext: {seccompProfile: {type: Unconfined}}",
				"securityContext: {appArmorProfile: {type: Unconfined}, seLinuxOptions: {type: spc_t}}"),
			[]string{
				"the Pod is not confined by seccomp",
				"container web is not confined by AppArmor",
				"container web is not confined by SELinux",
			},
		},
		"an AppArmor profile named unconfined": {
			webShop,
			withSecurity("appArmorProfile: {type: Localhost, localhostProfile: unconfined}"),
			[]string{"container web is not confined by AppArmor"},
		},
		"host namespaces": {
			withPodFields("hostIPC: true", ""),
			withPodFields("hostIPC: true, hostPID: true, hostNetwork: true", ""),
			[]string{"uses the host's network namespace", "uses the host's process namespace"},
		},
		"another host path": {
			withHostPath("/a", "true"), withHostPath("/", "true"), []string{"can read the host path /"},
		},
		"a host path becomes writable": {
			withHostPath("/a", "true"), withHostPath("/a", "false"), []string{"can write to the host path /a"},
		},
		"the node writes to a read-only host path": {
			withHostPath("/a", "true"),
			strings.Replace(withHostPath("/a", "true"), "metadata: {labels:",
				`metadata: {annotations: {web.docker.mainstay.dev/folders: '{"/v": {}}'}, labels:`, 1),
			[]string{"can write to the host path /a"},
		},
		"a host path becomes read-only": {withHostPath("/a", "false"), withHostPath("/a", "true"), nil},
		"an encrypted Boolean":          {webShop, withSecurity("privileged: ENC a true"), encrypted},
		"an encrypted host path becomes writable": {
			withHostPath("ENC a /a", "true"), withHostPath("ENC a /a", "false"), encrypted,
		},
		"an encrypted variable": {webShop, withPodFields("", "env: [{name: A, value: ENC a b}]"), nil},
		"an unchanged encrypted value": {
			withSecurity("privileged: ENC a true"), withSecurity("privileged: ENC a true, runAsUser: 1"), nil,
		},
	})
}

func manifestOf(apiVersion, kind, metadata, fields string) string {
	return fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: a, %s}, %s}", apiVersion, kind, metadata, fields)
}

func TestPrivilegesOfVolumes(t *testing.T) {
	class := func(provisioner, device string) string {
		return manifestOf("storage.k8s.io/v1", "StorageClass", "",
			"provisioner: "+provisioner+", parameters: {device: "+device+"}")
	}
	volume := manifestOf("v1", "PersistentVolume", "", "spec: {hostPath: {path: /etc}}")
	option := []string{"sets the volume driver option device"}
	checkPrivileges(t, map[string]privilegeCase{
		"a host path":         {"", volume, []string{"exposes the host path /etc"}},
		"driver options":      {"", class("docker.mainstay.dev", "/"), option},
		"another provisioner": {"", class("local.mainstay.dev", "/"), nil},
	})
}

func TestPrivilegesOfRolesAndBindings(t *testing.T) {
	const rbac = "rbac.authorization.k8s.io/v1"
	role := func(metadata, rule string) string {
		return manifestOf(rbac, "ClusterRole", metadata, "rules: [{apiGroups: [''], "+rule+"}]")
	}
	binding := func(subjects string) string {
		return manifestOf(rbac, "RoleBinding", "namespace: shop",
			"roleRef: {kind: ClusterRole, name: admin}, subjects: ["+subjects+"]")
	}
	const ada, robot = "{kind: User, name: ada}", "{kind: ServiceAccount, name: robot, namespace: shop}"
	const all, one = "resources: [secrets], verbs: [get]", "resources: [secrets], verbs: [get], resourceNames: [db]"
	checkPrivileges(t, map[string]privilegeCase{
		"a new binding": {"", binding(ada), []string{"grants ClusterRole admin to User ada"}},
		"a new subject": {
			binding(ada), binding(robot + "," + ada), []string{"grants ClusterRole admin to ServiceAccount shop/robot"},
		},
		"a removed subject": {binding(robot + "," + ada), binding(ada), nil},
		"a harmless role":   {"", role("", "resources: [pods], verbs: ['*']"), nil},
		"only writing":      {"", role("", "resources: [secrets], verbs: [create]"), nil},
		"one Secret":        {"", role("", one), []string{"allows reading Secrets named db"}},
		"all Secrets":       {role("", one), role("", all), []string{"allows reading Secrets"}},
		"fewer Secrets":     {role("", all), role("", one), nil},
		"wildcards": {
			"",
			role("", "resources: ['*/exec', nodes/proxy], verbs: ['*']"),
			[]string{"allows exec in Pods", "allows the proxy to nodes"},
		},
		"aggregated": {
			role("", all),
			role("labels: {rbac.authorization.k8s.io/aggregate-to-view: 'true'}", all),
			[]string{"adds its rules to the ClusterRole view"},
		},
		"aggregating": {
			"",
			manifestOf(rbac, "ClusterRole", "", "aggregationRule: {clusterRoleSelectors: [{matchLabels: {a: b}}]}"),
			[]string{"gets the rules of the ClusterRoles that match a=b"},
		},
	})
}

func TestPrivilegesOfRemovedRestrictions(t *testing.T) {
	namespace := func(level string) string {
		return manifestOf("v1", "Namespace", "labels: {pod-security.kubernetes.io/enforce: "+level+"}", "")
	}
	policy := func(metadata, action string) string {
		return manifestOf("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding", metadata,
			"spec: {policyName: p, validationActions: ["+action+"]}")
	}
	checkPrivileges(t, map[string]privilegeCase{
		"a lower level": {
			namespace("restricted"),
			namespace("baseline"),
			[]string{"Pod Security level is lowered from restricted to baseline"},
		},
		"no level": {
			namespace("baseline"),
			manifestOf("v1", "Namespace", "", ""),
			[]string{"Pod Security level baseline is no longer enforced"},
		},
		"a higher level":      {namespace("privileged"), namespace("baseline"), nil},
		"a deleted namespace": {namespace("restricted"), "", nil},
		"a new policy":        {"", policy("", "Deny"), nil},
		"a policy's label":    {policy("", "Deny"), policy("labels: {a: b}", "Deny"), nil},
		"a removed policy":    {policy("", "Deny"), "", []string{"is removed, so its rules no longer apply"}},
		"a changed policy": {
			policy("", "Deny"), policy("", "Warn"), []string{"is changed, and may allow more"},
		},
	})
}

func TestP11PlanPointsOutPreviewsWithTheDataOfTheirProject(t *testing.T) {
	cluster := func(previews string) tree {
		const spec = "spec: {backups: {repository: /mnt/nas}, previews: {project: shop, domain: a.test, %s}}"
		const header = "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: home}\n"
		return tree{{"mainstay.yaml", header + fmt.Sprintf(spec, previews)}}
	}
	for _, tc := range []struct {
		before, after string
		want          int
	}{
		{"", "dataFrom: shop", 1},
		{"dataFrom: staging", "dataFrom: shop", 1},
		{"", "dataFrom: staging", 0},
		{"dataFrom: shop", "dataFrom: shop, max: 2", 0},
	} {
		s := currentStore(t)
		activateDecrypted(t, s, cluster(tc.before))
		report := planKeyless(t, s, cluster(tc.after))
		if got := report.Privileges(); len(got) != tc.want {
			t.Errorf("%+v: privileges = %v", tc, got)
		}
	}
}

func TestPrivilegesHaveLocationsAndLimit(t *testing.T) {
	desired := tree{{"web.yaml", withSecurity("capabilities: {add: [A, B, C, D, E, F, G, H, I, J, K, L]}")}}.desired(t)
	desired[0].Position = func(field string) (string, int, int) { return field, 7, 1 }
	p, _ := plan.Compute(desired, rules, statetest.New(t).View())
	report := effect.Report{Objects: plan.Describe(p)}
	got := report.Privileges()
	const first = "spec.template.spec.containers[0].securityContext.capabilities.add[0]:7: " +
		"Deployment shop/web: container web adds the capability A"
	if len(got) != 11 || report.Topics()[0].Items[0].String() != first || got[10].Message != "gains 2 more" {
		t.Errorf("privileges = %v", got)
	}
}
