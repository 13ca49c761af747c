package policy

import (
	"fmt"
	"regexp"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// A commit is valid or not by itself, so that lint and a rebuild agree with the cluster. So every object counts as
// created, and a policy about changes or deletions cannot be enforced.

// comparesVersions matches the expressions that tell an update from a creation.
var comparesVersions = regexp.MustCompile(`\boldObject\b|\brequest\.\??operation\b.*['"]UPDATE['"]`)

// gatewayUpgrades comes with the Gateway API's definitions and guards only those, which Mainstay does not use.
const gatewayUpgrades = "safe-upgrades.gateway.networking.k8s.io"

// refuseTransitions reports the parts of policies and bindings that are about updates or deletions. They reject the
// tree if a binding denies, and are notes otherwise. A part of a tree, such as the servers' policies, gets only notes.
func (r *run) refuseTransitions(t Tree, all []decode.Located) {
	denies := map[*decode.Declaration]bool{}
	for _, b := range bindingsIn(all) {
		if slices.Contains(b.spec.ValidationActions, admissionv1.Deny) && b.spec.PolicyName != gatewayUpgrades {
			denies[b.Declaration], denies[b.policy.Declaration] = true, true
		}
	}
	for _, d := range all {
		if len(d.Encrypted) > 0 {
			continue
		}
		for _, v := range transitionsOf(d.Object) {
			if t.Partial || !denies[d.Declaration] {
				v = note(object.CodeNoEffect, v.Field, v.Message)
			}
			r.add(d, v)
		}
	}
}

// transitionsOf returns a problem for each part of a policy or a binding that cannot be enforced.
func transitionsOf(obj object.Object) []Violation {
	if b, ok := obj.(*admissionv1.ValidatingAdmissionPolicyBinding); ok {
		return transitionRules("spec.matchResources", b.Spec.MatchResources)
	}
	spec := &obj.(*admissionv1.ValidatingAdmissionPolicy).Spec
	found := transitionRules("spec.matchConstraints", spec.MatchConstraints)
	coversUpdates := func(rule admissionv1.NamedRuleWithOperations) bool {
		return coversObjects(rule) && includes(rule.Operations, admissionv1.Update)
	}
	if len(found) > 0 || !slices.ContainsFunc(newMatcher(spec.MatchConstraints).ResourceRules, coversUpdates) {
		return found
	}
	for _, e := range expressionsOf(spec) {
		if comparesVersions.MatchString(e.text) {
			found = append(found, unenforced(e.field, "oldObject is null and the operation is CREATE for every "+
				"object of a commit: check only object, or limit the policy's operations to CREATE"))
		}
	}
	return found
}

func transitionRules(field string, m *admissionv1.MatchResources) (found []Violation) {
	for i, rule := range newMatcher(m).ResourceRules {
		at := fmt.Sprintf("%s.resourceRules[%d].operations", field, i)
		switch {
		case !coversObjects(rule):
		case slices.Contains(rule.Operations, admissionv1.Delete):
			found = append(found, unenforced(at, "policies do not see deletions: remove DELETE, and annotate the "+
				"objects with helm.sh/resource-policy: keep, which holds a commit that deletes them"))
		case includes(rule.Operations, admissionv1.Update) && !includes(rule.Operations, admissionv1.Create):
			found = append(found, unenforced(at, "every object of a commit counts as created: add CREATE"))
		}
	}
	return found
}

func unenforced(field, reason string) Violation {
	return Violation{Code: object.CodeUnsupportedValue, Field: field, Message: "cannot be enforced, because " + reason}
}
