package apiserver_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestP11DryRunOfAPolicyDoesNotConfirmAGuess(t *testing.T) {
	const path = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/p"
	const policy = `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: p}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
  validations: [{expression: "%s", message: wrong}]
`
	const binding = "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, " +
		"metadata: {name: b}, spec: {policyName: p, validationActions: [Deny]}}"
	key, settings := loadtest.NewKey(t), fmt.Sprintf(declaredSettings, canary)
	s := serveDecrypted(t, key, map[string][]byte{
		"policy.yaml":   fmt.Appendf(nil, policy, "true"),
		"binding.yaml":  []byte(binding),
		"settings.yaml": []byte(loadtest.Encrypt(t, key, "a.yaml", loadtest.SecretValues, settings)),
	}, readerOf("", "configmaps"))
	for _, guess := range []string{canary, "other"} {
		got := s.dryRunPatch("viewer", path, applyPatch, fmt.Sprintf(policy, "object.data.url == '"+guess+"'"))
		if !strings.Contains(got, "which policies cannot see") {
			t.Errorf("guess %s: %s", guess, got)
		}
	}
}
