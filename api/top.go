package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/mainstay-cluster/mainstay/node/usage"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// topTimeout limits a follower's wait for the leader's whole answer, which is large for all Pods of a big cluster.
const topTimeout = 30 * time.Second

// usageKinds returns the kinds of metrics.k8s.io, which `kubectl top` reads. They are not in the store: each object is
// made on request from a Node or Pod and its node's newest report.
func (a *API) usageKinds() []object.Kind {
	if a.Usage == nil {
		return nil
	}
	gv := metricsv1beta1.SchemeGroupVersion
	return []object.Kind{
		{GroupVersionKind: gv.WithKind("NodeMetrics"), Resource: "nodes"},
		{GroupVersionKind: gv.WithKind("PodMetrics"), Resource: "pods", Namespaced: true},
	}
}

// top answers a request for one of usageKinds. Only the leader has all reports, so followers forward the request.
func (a *API) top(w http.ResponseWriter, r *http.Request, kind object.Kind, key state.Key) error {
	leader, err := a.leader(r.Context())
	if err != nil {
		return unavailable("only the leader knows what nodes and Pods use, and no server leads at the moment")
	}
	if leader != "" {
		return a.forwardRead(w, r, leader)
	}
	measured, _ := object.ByName(kind.Resource)
	if key.Name == "" {
		return a.topList(w, request{kind: kind, key: key, r: r}, measured)
	}
	if obj, ok := state.GetKind(a.Store.View(), measured, key); ok {
		if item := a.usageOf(kind, obj); item != nil {
			writeJSON(w, http.StatusOK, item)
			return nil
		}
	}
	return apierrors.NewNotFound(kind.GroupResource(), key.Name)
}

// topList lists the usage of Nodes or Pods. Selectors apply to these objects themselves.
func (a *API) topList(w http.ResponseWriter, q request, measured object.Kind) error {
	opts, err := listOptions(q.r)
	if err != nil {
		return err
	}
	if opts.Watch {
		return apierrors.NewMethodNotSupported(q.kind.GroupResource(), "watch")
	}
	if err := a.authorizeFields(q, measured, opts.FieldSelector); err != nil {
		return err
	}
	f, err := newFilter(measured, q.key.Namespace, opts.LabelSelector, opts.FieldSelector)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache, private")
	const head = `{"kind":"%sList","apiVersion":"%s","metadata":{},"items":[`
	if _, err := fmt.Fprintf(w, head, q.kind.Kind, q.kind.GroupVersion()); err != nil {
		return err
	}
	separator := ""
	for obj := range state.ListKind(a.Store.View(), measured, q.key.Namespace) {
		if !f.matches(obj) {
			continue
		}
		item := a.usageOf(q.kind, obj)
		if item == nil {
			continue
		}
		body, err := json.Marshal(item)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "%s%s", separator, body); err != nil {
			return err
		}
		separator = ",\n"
	}
	_, err = io.WriteString(w, "]}\n")
	return err
}

// usageOf returns the NodeMetrics of a Node or the PodMetrics of a Pod, or nil if there is no fresh measurement.
func (a *API) usageOf(kind object.Kind, obj object.Object) any {
	typeMeta := metav1.TypeMeta{Kind: kind.Kind, APIVersion: kind.GroupVersion().String()}
	meta := metav1.ObjectMeta{
		Name:              obj.GetName(),
		Namespace:         obj.GetNamespace(),
		Labels:            obj.GetLabels(),
		CreationTimestamp: obj.GetCreationTimestamp(),
	}
	pod, isPod := obj.(*corev1.Pod)
	if !isPod {
		report := a.Usage.Get(obj.GetName())
		if report == nil || report.Total == nil {
			return nil
		}
		return &metricsv1beta1.NodeMetrics{
			TypeMeta:   typeMeta,
			ObjectMeta: meta,
			Timestamp:  metav1.NewTime(report.At),
			Window:     metav1.Duration{Duration: report.Window},
			Usage:      resourcesOf(*report.Total),
		}
	}
	report := a.Usage.Get(pod.Spec.NodeName)
	containers := report.Pod(string(pod.UID))
	if len(containers) == 0 || object.PodFinished(pod) {
		return nil
	}
	item := &metricsv1beta1.PodMetrics{
		TypeMeta:   typeMeta,
		ObjectMeta: meta,
		Timestamp:  metav1.NewTime(report.At),
		Window:     metav1.Duration{Duration: report.Window},
	}
	for _, c := range containers {
		used := metricsv1beta1.ContainerMetrics{Name: c.Name, Usage: resourcesOf(c.Amount)}
		item.Containers = append(item.Containers, used)
	}
	return item
}

func resourcesOf(amount usage.Amount) corev1.ResourceList {
	return corev1.ResourceList{
		corev1.ResourceCPU:    *resource.NewMilliQuantity(amount.Millicores, resource.DecimalSI),
		corev1.ResourceMemory: *resource.NewQuantity(amount.Memory, resource.BinarySI),
	}
}

// forwardRead relays the leader's answer to a read. Like passOn, it never forwards a request a second time.
func (a *API) forwardRead(w http.ResponseWriter, r *http.Request, leader string) error {
	if _, ok := passed(r); ok {
		return unavailable("this server does not lead any more: try again")
	}
	ctx, cancel := context.WithTimeout(r.Context(), topTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+leader+r.URL.RequestURI(), nil)
	if err != nil {
		return fmt.Errorf("forward to the leader: %w", err)
	}
	by, err := json.Marshal(caller{Identity: callerOf(r), From: r.RemoteAddr})
	if err != nil {
		return fmt.Errorf("forward to the leader: %w", err)
	}
	req.Header.Set(callerHeader, string(by))
	resp, err := a.Peers.RoundTrip(req)
	if err != nil {
		return unavailable(fmt.Sprintf("the leader at %s did not answer: %v", leader, err))
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body) // first, since a part of the metrics would pass for all of them
	if err != nil {
		return unavailable(fmt.Sprintf("the answer of the leader at %s was cut off: %v", leader, err))
	}
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	w.WriteHeader(resp.StatusCode)
	_, err = w.Write(body)
	return err
}
