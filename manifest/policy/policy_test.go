package policy_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// The corpus of package load has the messages for each field and for invalid policies.

func TestWarnAndAuditGiveOneNoteForEachCause(t *testing.T) {
	got := lint(t, &load.Loader{},
		namespace("a", "pod-security.kubernetes.io/warn: baseline, pod-security.kubernetes.io/audit: baseline"),
		namespace("b", "pod-security.kubernetes.io/audit: baseline"),
		pod("name: x, namespace: a", "hostPID: true"),
		pod("name: z, namespace: a", "hostPID: true, hostIPC: true"),
		pod("name: x, namespace: b", "hostPID: true"))
	const warn = "must be false: the namespace's warn label requests Pod Security level baseline"
	expect(t, got,
		"note: Pod a/x: spec.hostPID: "+warn+" (and 1 more)",
		"note: Pod a/z: spec.hostIPC: "+warn,
		"note: Pod b/x: spec.hostPID: "+strings.Replace(warn, "warn", "audit", 1))
}

func TestBindingsSelectObjects(t *testing.T) {
	objects := namespace("prod", "stage: prod") +
		configMap("name: a, labels: {tier: web}", "") + configMap("name: b, namespace: prod", "")
	const namespaces, a, b = "Namespace prod", "ConfigMap default/a", "ConfigMap prod/b"
	const oldVersion = `resourceRules: [{apiGroups: [""], apiVersions: [v0], operations: ["*"], ` +
		`resources: [namespaces]}]`
	for match, want := range map[string][]string{
		"": {namespaces, a, b},
		"namespaceSelector: {matchLabels: {stage: prod}}":                          {namespaces, b},
		"namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}": {a},
		"objectSelector: {matchLabels: {tier: web}}":                               {a},

		"resourceRules: [" + rule("configmaps", "resourceNames: [b]") + "]": {b},
		"resourceRules: [" + rule(`"*"`, "scope: Cluster") + "]":            {namespaces},
		"resourceRules: [" + rule(`"*/status"`, "") + "]":                   nil,
		"excludeResourceRules: [" + rule("configmaps", "") + "]":            {namespaces},

		oldVersion:                          {namespaces},
		oldVersion + ", matchPolicy: Exact": nil,
		strings.Replace(oldVersion, `"*"`, "CONNECT", 1): nil,
		strings.Replace(oldVersion, `""`, "apps", 1):     nil,
	} {
		t.Run(match, func(t *testing.T) {
			got := lint(t, &load.Loader{}, policyFor(`"*"`, "false", ""),
				binding("Deny", "matchResources: {"+match+"}"), objects)
			for i := range got {
				got[i] = strings.TrimSuffix(got[i], ": fails policy p: bad")
			}
			expect(t, got, want...)
		})
	}
}

func TestPolicyOutcomes(t *testing.T) {
	const (
		withParams = "paramKind: {apiVersion: v1, kind: ConfigMap}"
		fails      = "Pod default/x: fails policy p: "
	)
	paramRef := func(ref, action string) string {
		return "paramRef: {" + ref + ", parameterNotFoundAction: " + action + "}"
	}
	condition := func(text string) string { return "matchConditions: [{name: c, expression: " + text + "}]" }
	objects := pod("name: x", "") + configMap("name: one, labels: {a: b}", `ok: "yes"`) +
		configMap("name: two, namespace: kube-system, labels: {a: b}", `ok: "no"`)
	for name, tc := range map[string]struct{ expression, policy, action, binding, want string }{
		"passes": {"request.operation == 'CREATE' && namespaceObject.metadata.name == 'default'", "", "Deny", "", ""},
		"warn":   {"false", "", "Warn", "", "note: " + fails + "bad"},
		"audit":  {"false", "", "Audit", "", "note: " + fails + "bad"},
		"error":  {"1 / 0 == 1", "", "Deny", "", fails + "validations[0] cannot be evaluated for this object"},
		"ignored error": {"1 / 0 == 1", "failurePolicy: Ignore", "Deny", "",
			"note: " + fails + "validations[0] cannot be evaluated for this object; " +
				"ignored because of its failurePolicy"},
		"false is no error": {"false", "failurePolicy: Ignore", "Deny", "", fails + "bad"},
		"false condition":   {"false", condition(`"false"`), "Deny", "", ""},
		"true condition":    {"false", condition(`"true"`), "Deny", "", fails + "bad"},
		"broken condition": {"true", condition("1 / 0 == 1"), "Deny", "",
			fails + "matchConditions[0] cannot be evaluated for this object"},
		"no paramRef":   {"params == null", withParams, "Deny", "", ""},
		"own namespace": {"params.data.ok == 'yes'", withParams, "Deny", paramRef("selector: {}", "Deny"), ""},
		"other namespace": {"params.data.ok == 'yes'", withParams, "Deny",
			paramRef("selector: {matchLabels: {a: b}}, namespace: kube-system", "Deny"), fails + "bad"},
		"missing params": {"true", withParams, "Deny", paramRef("name: two", "Deny"),
			fails + "binding b finds no ConfigMap with parameters for this object: declare one"},
		"optional params": {"false", withParams, "Deny", paramRef("name: three", "Allow"),
			"note: ValidatingAdmissionPolicyBinding b: spec.paramRef: selects nothing, so the policy is not applied"},
	} {
		t.Run(name, func(t *testing.T) {
			policies := policyFor("pods", tc.expression, tc.policy) + binding(tc.action, tc.binding)
			expect(t, lint(t, &load.Loader{}, policies, objects), tc.want)
		})
	}
}

func TestP9PolicyPartsWithoutEffectAreReported(t *testing.T) {
	p := policyFor("pods/exec", "request.userInfo.username != ''",
		`auditAnnotations: [{key: k, valueExpression: "'v'"}]`)
	p = strings.Replace(p, "message: bad", `messageExpression: "'bad'"`, 1)
	got := strings.Join(lint(t, &load.Loader{}, p, strings.Replace(binding("Deny", ""), "Name: p", "Name: q", 1)), "\n")
	for _, want := range []string{
		"b: spec.policyName: ValidatingAdmissionPolicy q is not declared",
		"p: has no effect: add a ValidatingAdmissionPolicyBinding",
		"resourceRules[0]: never matches",
		"request.userInfo is",
		"messageExpression: is not evaluated",
		"auditAnnotations: are not evaluated",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
}

func TestP9PolicyAboutChangesIsRefused(t *testing.T) {
	const (
		compares   = "oldObject == null || object.data == oldObject.data"
		policy     = "ValidatingAdmissionPolicy p: spec."
		operations = policy + "matchConstraints.resourceRules[0].operations: cannot be enforced"
		expression = policy + "validations[0].expression: cannot be enforced"
	)
	for _, c := range []struct{ resources, operations, expression, action, want string }{
		{"configmaps", "CREATE, UPDATE", "true", "Deny", ""},
		{"configmaps", `"*"`, "true", "Deny", ""},
		{"configmaps", "CREATE", compares, "Deny", ""},
		{"pods/ephemeralcontainers", "UPDATE", compares, "Deny", ""},
		{"configmaps", "CREATE, UPDATE", compares, "Deny", expression},
		{"configmaps", `"*"`, "request.operation != 'UPDATE'", "Deny", expression},
		{"configmaps", "UPDATE", "true", "Deny", operations},
		{"configmaps", "CREATE, DELETE", "true", "Deny", operations},
		{"configmaps", "DELETE", "false", "Warn", "note: " + operations},
	} {
		p := strings.Replace(policyFor(c.resources, c.expression, ""), "CREATE", c.operations, 1)
		got := strings.Join(lint(t, &load.Loader{}, p, binding(c.action, "")), "\n")
		if cause, _, _ := strings.Cut(got, ", because"); cause != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestPolicySeesThePodOfATemplateWithItsDefaults(t *testing.T) {
	const expression = "object.metadata.ownerReferences[0].kind == 'ReplicaSet' && " +
		"object.spec.serviceAccountName == 'default' && object.spec.containers[0].resources.limits.memory == '1Gi'"
	limits := func(memory string) string {
		return manifest("v1", "LimitRange", "name: l",
			"spec: {limits: [{type: Container, default: {memory: "+memory+"}}]}")
	}
	rest := policyFor("pods", expression, "") + binding("Deny", "") + deployment("name: web", "image: app")
	l := &load.Loader{}
	expect(t, lint(t, l, rest, limits("1Gi")))
	expect(t, lint(t, l, rest, limits("2Gi")), "Deployment default/web: spec.template: fails policy p: bad")
}

func TestCachedResultsFollowTheirInputs(t *testing.T) {
	tree := func(expression, label, param, own string) string {
		return policyFor("pods", expression, "paramKind: {apiVersion: v1, kind: ConfigMap}") +
			binding("Deny", "paramRef: {name: c, parameterNotFoundAction: Deny}") +
			namespace("a", "v: "+label) + configMap("name: c, namespace: a", "v: "+param) +
			pod("name: x, namespace: a, labels: {v: "+own+"}", "")
	}
	const same = "namespaceObject.metadata.labels.v + params.data.v + object.metadata.labels.v == 'aaa'"
	l := &load.Loader{}
	expect(t, lint(t, l, tree(same, "a", "a", "a")))
	for _, changed := range []string{
		tree("false", "a", "a", "a"), tree(same, "b", "a", "a"), tree(same, "a", "b", "a"), tree(same, "a", "a", "b"),
	} {
		if got := lint(t, l, changed); len(got) != 1 {
			t.Errorf("%q, want a problem in:\n%s", got, changed)
		}
	}
}

func TestChildProcessRunsOnlyForChangedObjectsThatMatch(t *testing.T) {
	l := &load.Loader{Program: "/nonexistent"}
	expect(t, lint(t, l, namespace("a", "pod-security.kubernetes.io/enforce: baseline"), pod("name: x", "")))
	l.Program = ""
	policies := policyFor("pods", "true", "") + binding("Deny", "")
	expect(t, lint(t, l, policies, pod("name: x", "")))
	l.Program = "/nonexistent"
	expect(t, lint(t, l, configMap("name: new", ""), policies, pod("name: x", "")))
	if _, _, err := l.Load(t.Context(), treeOf(policies, pod("name: z", ""))); !errors.Is(err, child.ErrUnavailable) {
		t.Errorf("a new Pod: %v, want an error about the child process", err)
	}
}

func TestExpensivePolicyIsRefusedAtTheFirstObject(t *testing.T) {
	objects := configMap("name: a", "v: "+strings.Repeat("x", 100_000)) + configMap("name: b", "v: x")
	for expression, want := range map[string]string{
		fmt.Sprintf("object.data.v.matches('%s')", strings.Repeat("y", 1000)): "policy p: validations[0] exceeds the " +
			"cost limit: simplify it",
		"object.data.v.replace('x', object.data.v) != ''": "policy p takes too much time or memory: simplify it",
	} {
		p := policyFor("configmaps", expression, "failurePolicy: Ignore")
		expect(t, lint(t, &load.Loader{}, p, binding("Deny", ""), objects), "ConfigMap default/a: "+want)
	}
}
