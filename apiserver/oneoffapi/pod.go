package oneoffapi

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxPerProject limits the one-off Pods of a namespace, because no plan has counted them against its quota.
const maxPerProject = 8

// oneOff is a Pod, with the objects that it needs and that the active commit does not declare.
type oneOff struct {
	pod        *corev1.Pod
	supporting []object.Object
}

// fromStore prepares an enabled service. It returns nil if there is no such service.
func fromStore(r state.Reader, service state.Key) (*oneOff, error) {
	var declared []object.Object
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, service.Namespace) {
			if tables.IsDeclared(r, workload) {
				declared = append(declared, workload)
			}
		}
	}
	workload := workloadOf(declared, service.Name)
	switch {
	case workload == nil:
		return nil, nil
	case composeview.KeepsRunning(workload): // a second Pod would be listed under its name, and get its connections
		return nil, apierrors.NewBadRequest(fmt.Sprintf("service %s has a container: run a copy of that", service))
	}
	return newOneOff(workload, service.Name)
}

func workloadOf(objects []object.Object, service string) object.Object {
	for _, obj := range objects {
		if composeview.ContainerOf(obj, service) != "" {
			return obj
		}
	}
	return nil
}

// newOneOff returns a Pod from the template of a workload. As under Compose, it publishes no ports.
func newOneOff(workload object.Object, service string) (*oneOff, error) {
	template := object.KindOf(workload).Workload.Template(workload).DeepCopy()
	if len(template.Spec.InitContainers)+len(template.Spec.Containers) > 1 {
		const text = "service %s shares a network through network_mode, so it runs only together with the others"
		return nil, apierrors.NewBadRequest(fmt.Sprintf(text, service))
	}
	pod := &corev1.Pod{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
	const maxPrefix = 50 // the name is also the host name
	pod.Namespace = workload.GetNamespace()
	pod.Name = fmt.Sprintf("%.*s-run-%s", maxPrefix, workload.GetName(), strings.ToLower(rand.Text()[:8]))
	if job, ok := workload.(*batchv1.Job); ok { // it must not take the Pod for its own run
		for label := range object.GeneratedJobLabels(job) {
			delete(pod.Labels, label)
		}
	}
	c := &pod.Spec.Containers[0]
	c.Ports = nil
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, dockeropts.ContainerOptionKey(c.Name, "createOnly"), "true")
	return &oneOff{pod: pod}, nil
}

// addSupporting takes the Pod's variables, files and names from the objects of its project. It refuses a Pod that needs
// something that would outlast it, such as a volume or an image.
func (o *oneOff) addSupporting(r state.Reader, project []object.Object) error {
	for _, obj := range project {
		if !o.needs(obj) || isProvided(r, obj) {
			continue
		}
		if !retention.IsRetainable(obj) {
			const text = "the profile of %s is off, and no running service has its %s: enable the profile, and give " +
				"the service `scale: 0`, so that it is prepared, but not started"
			noun := map[string]string{"ImageBuild": "image", "NetworkPolicy": "network rules"}[object.KindOf(obj).Kind]
			return apierrors.NewBadRequest(fmt.Sprintf(text, composeview.PartOf(o.pod), cmp.Or(noun, "volumes")))
		}
		o.supporting = append(o.supporting, retention.Retain(obj)) // so it is deleted after the Pod
	}
	return nil
}

func (o *oneOff) needs(obj object.Object) bool {
	switch obj := obj.(type) {
	case *object.ImageBuild:
		return obj.Spec.Resolved.Image == o.pod.Spec.Containers[0].Image
	case *corev1.Service:
		return obj.Name == o.pod.Spec.Containers[0].Name
	case *networkingv1.NetworkPolicy:
		onlyOpensPorts := len(obj.Spec.Ingress) == 1 && len(obj.Spec.Ingress[0].Ports) > 0
		return !onlyOpensPorts && podcontrol.Selects(&obj.Spec.PodSelector, o.pod.Labels)
	case *corev1.PersistentVolumeClaim:
		return slices.Contains(slices.Collect(maps.Values(maps.Collect(provision.Claims(o.pod)))), obj.Name)
	}
	for ref := range podspec.References(&o.pod.Spec) {
		if ref.Kind == object.KindOf(obj).Kind && ref.Name == obj.GetName() {
			return true
		}
	}
	return false
}

// isProvided reports whether the active commit has an object anyway, or another build of the same image.
func isProvided(r state.Reader, obj object.Object) bool {
	if build, ok := obj.(*object.ImageBuild); ok {
		all := slices.Collect(state.List[*object.ImageBuild](r, build.Namespace))
		return slices.ContainsFunc(all, func(other *object.ImageBuild) bool {
			return other.Spec.Resolved.Image == build.Spec.Resolved.Image
		})
	}
	stored, exists := state.GetKind(r, object.KindOf(obj), state.KeyOf(obj))
	return exists && !retention.IsRetained(stored)
}

// store creates the Pod and its objects, or returns why not.
func (o *oneOff) store(tx *state.Txn, now time.Time) error {
	open := 0
	for pod := range state.List[*corev1.Pod](tx, o.pod.Namespace) {
		if object.IsOneOff(pod) && pod.DeletionTimestamp == nil {
			open++
		}
	}
	if open >= maxPerProject {
		why := fmt.Sprintf("the project has %d one-off containers of stopped services: close one", open)
		return apierrors.NewTooManyRequests(why, 0)
	}
	for _, obj := range o.supporting {
		stored, exists := state.GetKind(tx, object.KindOf(obj), state.KeyOf(obj))
		if exists && !retention.IsRetained(stored) {
			continue // a commit has just declared it
		}
		if exists {
			tx.Delete(stored) // it may be from an earlier commit
		}
		tx.Create(obj.DeepCopyObject().(object.Object))
	}
	pod := o.pod.DeepCopy()
	keepUntil(pod, now.Add(nodeproto.OneOffLease))
	podcontrol.Create(tx, pod)
	return nil
}

// renew extends or ends the lease of a one-off Pod. It leaves any other Pod alone.
func renew(tx *state.Txn, req nodeproto.OneOffRequest, now time.Time) {
	pod, ok := state.Get[*corev1.Pod](tx, state.Key{Namespace: req.Namespace, Name: req.Pod})
	switch {
	case !ok || !object.IsOneOff(pod) || tables.IsDeclared(tx, pod):
	case req.Done:
		podcontrol.Delete(tx, pod, now)
	default:
		kept := pod.DeepCopy()
		keepUntil(kept, now.Add(nodeproto.OneOffLease))
		tx.Update(kept)
	}
}

func keepUntil(pod *corev1.Pod, end time.Time) {
	pod.Annotations[object.OneOffAnnotation] = end.UTC().Format(time.RFC3339)
}
