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

// UsesAnnotation on a Pod or a Pod template lists the Services that the Pods need, as NAME or NAME.NAMESPACE, separated
// by commas. Health follows it to find root causes. It is for addresses that are in a Secret, a file or the image.
const UsesAnnotation = "mainstay.dev/uses"
