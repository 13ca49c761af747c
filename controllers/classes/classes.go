// Package classes creates the built-in PriorityClasses, and updates existing Pods when a class, a LimitRange or a
// ServiceAccount changes. It never causes a container to restart. Start at Controllers.
package classes

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Controllers returns the controller for the built-in PriorityClasses, and the controller that reapplies admission to
// Pods.
func Controllers() []engine.Controller {
	builtIn := state.Key{Name: "system"}
	return []engine.Controller{
		{
			Name: "priority-classes",
			Triggers: []engine.Trigger{
				engine.Each(engine.FixedKey[*object.Cluster](builtIn)),
				engine.Each(engine.FixedKey[*schedulingv1.PriorityClass](builtIn)),
			},
			Reconcile: createSystemClasses,
		},
		{
			Name: "readmit",
			Triggers: []engine.Trigger{
				// This finds Pods that were admitted just before a change, or adopted.
				engine.EachManyIgnoreStatus(addIfOutdated),
				engine.EachMany(addPodsOfClass),
				engine.EachMany(addPodsOfAccount),
				engine.EachMany(func(r state.Reader, _ *nodev1.RuntimeClass, add func(state.Key)) {
					addUnscheduledPods(r, "", add)
				}),
				engine.EachMany(func(r state.Reader, l *corev1.LimitRange, add func(state.Key)) {
					addUnscheduledPods(r, l.Namespace, add)
				}),
			},
			Reconcile: reapplyAdmission,
		},
	}
}

// createSystemClasses stores the built-in classes, so that API clients see them. Admission does not depend on the
// stored copies.
func createSystemClasses(tx *state.Txn, _ state.Key, _ time.Time) (time.Duration, error) {
	if tables.Level(tx) < object.KindFor[*schedulingv1.PriorityClass]().Since {
		return 0, nil
	}
	for _, class := range admission.SystemClasses() {
		if _, exists := state.Get[*schedulingv1.PriorityClass](tx, state.KeyOf(class)); !exists {
			tx.Create(class)
		}
	}
	return 0, nil
}

func addIfOutdated(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	if _, outdated := admission.Readmit(r, pod); outdated {
		add(state.KeyOf(pod))
	}
}

// addPodsOfClass adds the Pods that use the class, or would get it by default, unless they are up to date.
func addPodsOfClass(r state.Reader, class *schedulingv1.PriorityClass, add func(state.Key)) {
	for pod := range state.List[*corev1.Pod](r, "") {
		if name := pod.Spec.PriorityClassName; name == class.Name || name == "" && class.GlobalDefault {
			addIfOutdated(r, pod, add)
		}
	}
}

// addPodsOfAccount adds the Pods that use the ServiceAccount, unless they are up to date.
func addPodsOfAccount(r state.Reader, account *corev1.ServiceAccount, add func(state.Key)) {
	for pod := range state.List[*corev1.Pod](r, account.Namespace) {
		if podspec.AccountOf(&pod.Spec) == account.Name {
			addIfOutdated(r, pod, add)
		}
	}
}

// addUnscheduledPods adds the Pods without a node in a namespace, or in all namespaces if it is "".
func addUnscheduledPods(r state.Reader, namespace string, add func(state.Key)) {
	for pod := range state.ListBy(r, tables.PodsByNode, "") {
		if namespace == "" || pod.Namespace == namespace {
			add(state.KeyOf(pod))
		}
	}
}

func reapplyAdmission(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	pod, ok := state.Get[*corev1.Pod](tx, key)
	if !ok || !podcontrol.Active(pod) {
		return 0, nil
	}
	if fresh, outdated := admission.Readmit(tx, pod); outdated {
		tx.Update(fresh)
		tx.SetStatus(fresh) // defaults decide the QoS class
	}
	return 0, nil
}
