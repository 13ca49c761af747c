package cli

import (
	"strings"
	"testing"
)

func kyvernoPolicy(spec string) string {
	return "{apiVersion: kyverno.io/v1, kind: ClusterPolicy, metadata: {name: rule}, spec: {" + spec + "}}\n"
}

func kyvernoMutation(kind, patch string) string {
	return kyvernoPolicy("rules: [{match: {any: [resources: {kinds: [" + kind + "]}]}, " +
		"mutate: {patchStrategicMerge: " + patch + "}}]")
}

func ciliumPolicy(spec string) string {
	return "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: rule}, " +
		"spec: {endpointSelector: {}, " + spec + "}}\n"
}

func gatekeeperConstraint(action string) string {
	return "{apiVersion: constraints.gatekeeper.sh/v1beta1, kind: K8sLabels, metadata: {name: rule}, " +
		"spec: {enforcementAction: " + action + "}}\n"
}

func podMutation(condition string) string {
	return "{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingAdmissionPolicy, metadata: {name: rule}, " +
		"spec: {matchConstraints: {resourceRules: [resources: [pods]]}, " +
		"matchConditions: [expression: '" + condition + "']}}\n"
}

const (
	noDefaultDeny = "enableDefaultDeny: {ingress: false, egress: false}"
	validation    = "rules: [validate: {pattern: {a: b}}]"
	isWikiPod     = `object.metadata.labels["app"] == "wiki"`
)

// inRepositoryWithPolicy has the applications web, with an Ingress, and wiki. spec is that of the policy's application.
func inRepositoryWithPolicy(t *testing.T, policy, spec string) {
	pod := func(app string) string {
		return "{apiVersion: v1, kind: Pod, metadata: {name: a, labels: {app: " + app + "}}, " +
			"spec: {containers: [{name: a, image: a}]}}\n---\n"
	}
	inDirectory(t, fluxRepository(map[string]string{
		"guard": policy,
		"web":   pod("web") + serviceWithPort("a", "80") + ingressTo("a", "a", ""),
		"wiki":  pod("wiki"),
	}, map[string]string{"guard": spec}))
}

func TestSkipBlockedSkipsClusterWidePolicyThatGuardsNothing(t *testing.T) {
	for name, policy := range map[string]string{
		"audit":           kyvernoPolicy("validationFailureAction: Audit, " + validation),
		"resources":       kyvernoMutation("Pod", "{spec: {containers: [{(name): '*', resources: {}}]}}"),
		"a copied Secret": kyvernoPolicy("rules: [generate: {kind: Secret}]"),
		"dry run":         gatekeeperConstraint("dryrun"),
		"no default deny": ciliumPolicy(noDefaultDeny),
	} {
		t.Run(name, func(t *testing.T) {
			inRepositoryWithPolicy(t, policy, "")
			if settings := skipBlocked(t, "cluster", "Pod", "web/a", "wiki/a"); strings.Contains(settings, "ENFORCED") {
				t.Errorf("a needless warning:\n%s", settings)
			}
		})
	}
}

func TestSkipBlockedSkipsThePodsThatAPolicyChanges(t *testing.T) {
	inRepositoryWithPolicy(t, podMutation(isWikiPod), "")
	wantParts(t, skipBlocked(t, "cluster", "Pod", "web/a"), "name: wiki} # may be guarded by MutatingAdmissionPolicy")
}

func TestSkipBlockedSkipsAllRoutesThatAPolicyChanges(t *testing.T) {
	inRepositoryWithPolicy(t, kyvernoMutation("Ingress", "{metadata: {annotations: {auth-url: a}}}"), "")
	wantParts(t, skipBlocked(t, "cluster", "Ingress"), "{kind: Ingress} # may be guarded by ClusterPolicy")
}

func TestSkipBlockedWarnsOfPolicyThatMayGuardAnything(t *testing.T) {
	const enforce = `, patches: [{target: {kind: ClusterPolicy}, ` +
		`patch: '[{op: add, path: /spec/validationFailureAction, value: Enforce}]'}]`
	for name, tc := range map[string]struct{ policy, spec string }{
		"enforced":           {policy: kyvernoPolicy("validationFailureAction: Enforce, " + validation)},
		"an enforced rule":   {policy: kyvernoPolicy("rules: [validate: {failureAction: Enforce}]")},
		"a patch":            {kyvernoPolicy(validation), enforce},
		"a patch, unbuilt":   {kyvernoPolicy(validation), enforce + needsVariable},
		"all Pods":           {policy: kyvernoMutation("Pod", "{spec: {securityContext: {runAsNonRoot: true}}}")},
		"a generated policy": {policy: kyvernoPolicy("rules: [generate: {kind: NetworkPolicy}]")},
		"a constraint":       {policy: gatekeeperConstraint("deny")},
		"default deny":       {policy: ciliumPolicy("egress: [toEntities: [cluster]]")},
		"a rule that denies": {policy: ciliumPolicy(noDefaultDeny + ", ingressDeny: [fromEntities: [world]]")},
		"an alternative":     {policy: podMutation(isWikiPod + " || true")},
	} {
		t.Run(name, func(t *testing.T) {
			inRepositoryWithPolicy(t, tc.policy, tc.spec)
			got := run(t, "init", "--skip-blocked", "--offline")
			wantParts(t, got.out, "- NOT ENFORCED: ")
			wantParts(t, skipBlocked(t, "cluster", "Pod", "web/a", "wiki/a"),
				"NOT ENFORCED: the other applications run without ")
		})
	}
}
