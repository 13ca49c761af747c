package object

import corev1 "k8s.io/api/core/v1"

// BindingLevel is the format level from which binding a Pod leaves its generation as it is. Older servers notice a
// binding only by the generation, and would not tell the Pod's node.
const BindingLevel = workloadsLevel

// WithoutBinding returns a copy of after that has no node, if the change from before binds a Pod. Otherwise it returns
// nil.
func WithoutBinding(before, after Object) Object {
	was, isPod := before.(*corev1.Pod)
	if !isPod || was.Spec.NodeName != "" || after.(*corev1.Pod).Spec.NodeName == "" {
		return nil
	}
	unbound := *after.(*corev1.Pod)
	unbound.Spec.NodeName = ""
	return &unbound
}
