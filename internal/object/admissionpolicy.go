package object

import admissionv1 "k8s.io/api/admissionregistration/v1"

// Admission policies are evaluated when a commit is loaded. See manifest/policy.
var (
	admissionPolicyKind = Kind{
		GroupVersionKind: admissionv1.SchemeGroupVersion.WithKind("ValidatingAdmissionPolicy"),
		Resource:         "validatingadmissionpolicies",
		Declarable:       true,
		New:              newObject[admissionv1.ValidatingAdmissionPolicy],
		Since:            SecretsLevel,
	}
	admissionPolicyBindingKind = Kind{
		GroupVersionKind: admissionv1.SchemeGroupVersion.WithKind("ValidatingAdmissionPolicyBinding"),
		Resource:         "validatingadmissionpolicybindings",
		Declarable:       true,
		New:              newObject[admissionv1.ValidatingAdmissionPolicyBinding],
		Since:            SecretsLevel,
	}
)
