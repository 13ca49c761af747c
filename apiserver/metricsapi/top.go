package metricsapi

import (
	"encoding/json"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/resources"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
)

// Kinds returns the kinds of metrics.k8s.io, which `kubectl top` reads. They are not in the store: each object is built
// on request from a Node or Pod and its node's newest report.
func (h *Handler) Kinds() []object.Kind {
	if h.Usage == nil {
		return nil
	}
	gv := metricsv1beta1.SchemeGroupVersion
	return []object.Kind{
		{GroupVersionKind: gv.WithKind("NodeMetrics"), Resource: "nodes"},
		{GroupVersionKind: gv.WithKind("PodMetrics"), Resource: "pods", Namespaced: true},
	}
}

// Serve serves a request for one of Kinds.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, kind object.Kind, key state.Key) error {
	if done, err := h.forwardToLeader(w, r); done {
		return err
	}
	measured, _ := object.ByName(kind.Resource)
	if key.Name == "" {
		return h.list(w, r, kind, measured, key.Namespace)
	}
	if obj, ok := state.GetKind(h.Store.View(), measured, key); ok {
		if item := h.usageOf(kind, obj); item != nil {
			respond.JSON(w, http.StatusOK, item)
			return nil
		}
	}
	return apierrors.NewNotFound(kind.GroupResource(), key.Name)
}

// list lists the usage of Nodes or Pods. Selectors are matched against the Nodes or Pods, not their metrics.
func (h *Handler) list(w http.ResponseWriter, r *http.Request, kind, measured object.Kind, namespace string) error {
	opts, err := request.ListOptions(r)
	if err != nil {
		return err
	}
	if opts.Watch {
		return apierrors.NewMethodNotSupported(kind.GroupResource(), "watch")
	}
	if err := h.authorizeFields(r, measured, namespace, opts.FieldSelector); err != nil {
		return err
	}
	selector, err := resources.NewSelector(measured, namespace, opts.LabelSelector, opts.FieldSelector)
	if err != nil {
		return err
	}
	items := func(yield func(any) bool) {
		for obj := range state.ListKind(h.Store.View(), measured, namespace) {
			if !selector.Matches(obj) {
				continue
			}
			if item := h.usageOf(kind, obj); item != nil && !yield(item) {
				return
			}
		}
	}
	list := metav1.TypeMeta{Kind: kind.ListName(), APIVersion: kind.GroupVersion().String()}
	return respond.List(w, list, metav1.ListMeta{}, items, json.Marshal)
}

// usageOf returns the NodeMetrics of a Node or the PodMetrics of a Pod, or nil if there is no fresh measurement.
func (h *Handler) usageOf(kind object.Kind, obj object.Object) any {
	meta := metav1.ObjectMeta{
		Name:              obj.GetName(),
		Namespace:         obj.GetNamespace(),
		Labels:            obj.GetLabels(),
		CreationTimestamp: obj.GetCreationTimestamp(),
	}
	pod, isPod := obj.(*corev1.Pod)
	if !isPod {
		report := h.Usage.Get(obj.GetName())
		if report == nil || report.Total == nil {
			return nil
		}
		return &metricsv1beta1.NodeMetrics{
			TypeMeta:   catalog.TypeMeta(kind),
			ObjectMeta: meta,
			Timestamp:  metav1.NewTime(report.At),
			Window:     metav1.Duration{Duration: report.Window},
			Usage:      toResourceList(*report.Total),
		}
	}
	report := h.Usage.Get(pod.Spec.NodeName)
	containers := report.Pod(string(pod.UID))
	if len(containers) == 0 || podstatus.PodFinished(pod) {
		return nil
	}
	item := &metricsv1beta1.PodMetrics{
		TypeMeta:   catalog.TypeMeta(kind),
		ObjectMeta: meta,
		Timestamp:  metav1.NewTime(report.At),
		Window:     metav1.Duration{Duration: report.Window},
	}
	for _, c := range containers {
		used := metricsv1beta1.ContainerMetrics{Name: c.Name, Usage: toResourceList(c.Amount)}
		item.Containers = append(item.Containers, used)
	}
	return item
}

func toResourceList(amount usage.Amount) corev1.ResourceList {
	return corev1.ResourceList{
		corev1.ResourceCPU:    *resource.NewMilliQuantity(amount.Millicores, resource.DecimalSI),
		corev1.ResourceMemory: *resource.NewQuantity(amount.Memory, resource.BinarySI),
	}
}

// authorizeFields returns an error if a request for usage selects by fields that its caller may not read. The metrics
// of a Pod or node reveal its name and namespace. A selector on any other field could be used to guess that field's
// value.
func (h *Handler) authorizeFields(
	r *http.Request, measured object.Kind, namespace string, selector fields.Selector,
) error {
	isHidden := func(r fields.Requirement) bool { return r.Field != "metadata.name" && r.Field != "metadata.namespace" }
	if selector == nil || !slices.ContainsFunc(selector.Requirements(), isHidden) {
		return nil
	}
	return h.Authz.Authorize(r, auth.Access{Verb: "list", Resource: measured.Resource, Namespace: namespace})
}
