package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// parsePodSource parses NAME, pod/NAME, or KIND/NAME.
func parsePodSource(arg string) (target, error) {
	if !strings.Contains(arg, "/") {
		arg = "pod/" + arg
	}
	return parseKindName(arg)
}

// findPod returns the Pod that arg names: NAME, pod/NAME, or KIND/NAME of an object that selects Pods.
func findPod(ctx context.Context, c *client, arg string) (*corev1.Pod, error) {
	t, err := parsePodSource(arg)
	if err != nil {
		return nil, err
	}
	name := t.names[0]
	if t.kind.Kind == "Pod" {
		pod, err := getObject[*corev1.Pod](ctx, c, c.namespace, name)
		return pod, c.explainNotFound(ctx, t.kind, name, err)
	}
	if t.kind.Kind == "CronJob" {
		return podOfNewestJob(ctx, c, name)
	}
	selector, err := selectorOf(ctx, c, t.kind, name)
	if err != nil {
		return nil, c.explainNotFound(ctx, t.kind, name, err)
	}
	pods, _, err := list[*corev1.Pod](ctx, c, c.namespace, url.Values{"labelSelector": {selector.String()}})
	if err != nil {
		return nil, err
	}
	if t.kind.Workload != nil {
		pods = slices.DeleteFunc(pods, func(p *corev1.Pod) bool { return !belongsTo(p, name) })
	}
	if len(pods) == 0 {
		return nil, Negativef("%s %q has no Pods", strings.ToLower(t.kind.Kind), name)
	}
	return slices.MinFunc(pods, compareForLogs), nil
}

// belongsTo reports whether the workload of that name owns the Pod. Pods of other workloads may have the same labels.
func belongsTo(p *corev1.Pod, workload string) bool {
	owner := metav1.GetControllerOfNoCopy(p)
	hash := p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	return owner != nil && (owner.Name == workload || owner.Name == workload+"-"+hash)
}

// selectorOf returns the selector in an object's spec.selector. In a Service, that field is a plain map of labels.
func selectorOf(ctx context.Context, c *client, k object.Kind, name string) (labels.Selector, error) {
	var obj struct {
		Spec struct {
			Selector json.RawMessage `json:"selector"`
		} `json:"spec"`
	}
	if err := c.get(ctx, request{path: apiPath(k, c.namespace, name)}, &obj); err != nil {
		return nil, err
	}
	if len(obj.Spec.Selector) == 0 {
		return nil, Negativef("%s %q has no Pod selector; specify a pod, a service, or a workload such as a deployment",
			strings.ToLower(k.Kind), name)
	}
	var plain map[string]string
	if json.Unmarshal(obj.Spec.Selector, &plain) == nil {
		return labels.SelectorFromSet(plain), nil
	}
	var selector metav1.LabelSelector
	if err := json.Unmarshal(obj.Spec.Selector, &selector); err != nil {
		return nil, fmt.Errorf("read the selector of %s %s: %w", k.Kind, name, err)
	}
	return metav1.LabelSelectorAsSelector(&selector)
}

// compareForLogs orders Pods by preference: Ready Pods first, then running Pods, and terminating Pods last. Ties go to
// the newer Pod.
func compareForLogs(a, b *corev1.Pod) int {
	rank := func(p *corev1.Pod) int {
		switch {
		case p.DeletionTimestamp != nil:
			return 3
		case object.PodReady(p):
			return 0
		case p.Status.Phase == corev1.PodRunning:
			return 1
		}
		return 2
	}
	if d := rank(a) - rank(b); d != 0 {
		return d
	}
	return b.CreationTimestamp.Compare(a.CreationTimestamp.Time)
}
