package object

import (
	"encoding/json"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// WithAnnotation returns a shallow copy of obj that has the annotation.
func WithAnnotation[T Object](obj T, key, value string) T {
	changed := ShallowCopy(obj).(T)
	setAnnotation(changed, key, value)
	return changed
}

// setAnnotation sets an annotation in a copy of the annotations, because they may be shared.
func setAnnotation(o metav1.Object, key, value string) {
	annotations := map[string]string{}
	maps.Copy(annotations, o.GetAnnotations())
	annotations[key] = value
	o.SetAnnotations(annotations)
}

// EncodeAnnotation sets an annotation to a value as JSON. o may be a shallow copy.
func EncodeAnnotation(o metav1.Object, key string, value any) {
	text, err := json.Marshal(value)
	if err != nil {
		return // only a time after the year 9999 cannot be encoded
	}
	setAnnotation(o, key, string(text))
}

// DecodeAnnotation returns the value of an annotation that holds JSON. ok is false if it is missing or unreadable.
func DecodeAnnotation[T any](o metav1.Object, key string) (value T, ok bool) {
	text, exists := o.GetAnnotations()[key]
	if !exists || json.Unmarshal([]byte(text), &value) != nil {
		return *new(T), false
	}
	return value, true
}
