package object

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
)

// RedactedValue replaces the values of a Secret in the API. Programs compare with it, so it is not redact.Hidden.
const RedactedValue = "hidden by Mainstay"

func redactSecret(obj Object) Object {
	secret := *obj.(*corev1.Secret)
	secret.Data = make(map[string][]byte, len(secret.Data))
	for key := range obj.(*corev1.Secret).Data {
		secret.Data[key] = []byte(RedactedValue)
	}
	secret.StringData = nil
	// kubectl apply leaves a copy of the whole Secret in this annotation.
	if _, ok := secret.Annotations[corev1.LastAppliedConfigAnnotation]; ok {
		secret.Annotations = maps.Clone(secret.Annotations)
		secret.Annotations[corev1.LastAppliedConfigAnnotation] = RedactedValue
	}
	return &secret
}

func redactSource(obj Object) Object {
	source := *obj.(*Source)
	source.Spec.Declared, source.Spec.Keys = nil, ""
	return &source
}
