package object

import "maps"

// WithAnnotation returns a shallow copy of obj that has the annotation.
func WithAnnotation[T Object](obj T, key, value string) T {
	annotations := map[string]string{}
	maps.Copy(annotations, obj.GetAnnotations())
	annotations[key] = value
	changed := ShallowCopy(obj).(T)
	changed.SetAnnotations(annotations)
	return changed
}
