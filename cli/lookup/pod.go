package lookup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/podlog"
)

// ParsePodSource parses NAME, pod/NAME, or KIND/NAME.
func ParsePodSource(arg string) (Target, error) {
	if !strings.Contains(arg, "/") {
		arg = "pod/" + arg
	}
	return ParseKindName(arg)
}

// Pod returns the Pod that arg names: NAME, pod/NAME, or KIND/NAME of an object that selects Pods.
func Pod(ctx context.Context, c *client.Client, arg string) (*corev1.Pod, error) {
	return firstPod(ctx, c, arg, compareForLogs)
}

// PodForLogs is like Pod, but prefers a failing replica of a Compose service. Hints name such a replica by its service.
func PodForLogs(ctx context.Context, c *client.Client, arg string) (*corev1.Pod, error) {
	rank := func(p *corev1.Pod) int {
		isFailing := p.DeletionTimestamp == nil && p.Status.Phase == corev1.PodRunning && !podstatus.PodReady(p)
		if isFailing && composeview.PartOf(p) != nil {
			return 0
		}
		return 1
	}
	return firstPod(ctx, c, arg, func(a, b *corev1.Pod) int { return cmp.Or(rank(a)-rank(b), compareForLogs(a, b)) })
}

func firstPod(
	ctx context.Context, c *client.Client, arg string, order func(a, b *corev1.Pod) int,
) (*corev1.Pod, error) {
	t, err := ParsePodSource(arg)
	if err != nil {
		return nil, err
	}
	name := t.Names[0]
	if t.Kind.Kind == "Pod" {
		pod, err := client.Get[*corev1.Pod](ctx, c, c.Namespace, name)
		return pod, c.ExplainNotFound(ctx, t.Kind, name, err)
	}
	if t.Kind.Kind == "CronJob" {
		return podOfNewestJob(ctx, c, name)
	}
	selector, err := SelectorOf(ctx, c, t.Kind, name)
	if err != nil {
		return nil, c.ExplainNotFound(ctx, t.Kind, name, err)
	}
	pods, _, err := client.List[*corev1.Pod](ctx, c, c.Namespace, url.Values{"labelSelector": {selector.String()}})
	if err != nil {
		return nil, err
	}
	if t.Kind.Workload != nil {
		pods = slices.DeleteFunc(pods, func(p *corev1.Pod) bool { return !belongsTo(p, name) })
	}
	if len(pods) == 0 {
		return nil, command.Negativef("%s %q has no Pods", strings.ToLower(t.Kind.Kind), name)
	}
	return slices.MinFunc(pods, order), nil
}

// belongsTo reports whether the workload of that name owns the Pod. Pods of other workloads may have the same labels.
func belongsTo(p *corev1.Pod, workload string) bool {
	owner := metav1.GetControllerOfNoCopy(p)
	hash := p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	return owner != nil && (owner.Name == workload || owner.Name == workload+"-"+hash)
}

// SelectorOf returns the selector in an object's spec.selector. In a Service, that field is a plain map of labels.
func SelectorOf(ctx context.Context, c *client.Client, k object.Kind, name string) (labels.Selector, error) {
	var obj struct {
		Spec struct {
			Selector json.RawMessage `json:"selector"`
		} `json:"spec"`
	}
	if err := c.Get(ctx, client.Request{Path: client.Path(k, c.Namespace, name)}, &obj); err != nil {
		return nil, err
	}
	if len(obj.Spec.Selector) == 0 {
		const text = "%s %q has no Pod selector; specify a pod, a service, or a workload such as a deployment"
		return nil, command.Negativef(text, strings.ToLower(k.Kind), name)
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
		case podstatus.PodReady(p):
			return 0
		case p.Status.Phase == corev1.PodRunning:
			return 1
		}
		return 2
	}
	return cmp.Or(rank(a)-rank(b), b.CreationTimestamp.Compare(a.CreationTimestamp.Time))
}

// podOfNewestJob returns a Pod of the newest Job of a CronJob.
func podOfNewestJob(ctx context.Context, c *client.Client, name string) (*corev1.Pod, error) {
	cron, err := client.Get[*batchv1.CronJob](ctx, c, c.Namespace, name)
	if err != nil {
		return nil, c.ExplainNotFound(ctx, object.KindFor[*batchv1.CronJob](), name, err)
	}
	jobs, _, err := client.List[*batchv1.Job](ctx, c, c.Namespace, nil)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(jobs, func(a, b *batchv1.Job) int { // Ties stay sorted by name, which ends in a time.
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	for _, job := range slices.Backward(jobs) {
		if metav1.IsControlledBy(job, cron) {
			return Pod(ctx, c, "job/"+job.Name)
		}
	}
	return nil, command.Negativef("cronjob %q has no Jobs", name)
}

// SessionPod is like Pod. If the user may neither read a Pod nor open a session in it, it returns the denial of
// the session, which has the binding to commit.
func SessionPod(ctx context.Context, c *client.Client, target, subresource string) (*corev1.Pod, error) {
	pod, err := Pod(ctx, c, target)
	if !client.IsForbidden(err) || strings.Contains(target, "/") {
		return pod, err
	}
	if allowed, reviewErr := c.MayOpenSession(ctx, target, subresource); allowed || reviewErr != nil {
		return nil, err
	}
	return nil, cmp.Or(c.DenialWithBinding(ctx, target, subresource), err)
}

// SelectContainer returns the name of the container to use. wanted may be "". If it defaults to the first of several
// containers, it prints a note to w.
func SelectContainer(w io.Writer, pod *corev1.Pod, wanted string) (string, error) {
	names := ContainerNames(pod)
	if wanted != "" {
		for _, c := range pod.Spec.EphemeralContainers {
			names = append(names, c.Name)
		}
		if !slices.Contains(names, wanted) {
			return "", command.Negativef("pod %q has no container %q; it has %s",
				pod.Name, wanted, strings.Join(names, ", "))
		}
		return wanted, nil
	}
	if name := pod.Annotations[podlog.DefaultContainerAnnotation]; slices.Contains(names, name) {
		return name, nil
	}
	if len(pod.Spec.Containers) == 0 {
		return "", command.Negativef("pod %q has no containers", pod.Name)
	}
	name := pod.Spec.Containers[0].Name
	if len(pod.Spec.Containers) > 1 {
		fmt.Fprintf(w,
			"Defaulted container %s out of: %s. Use -c to select another.\n", name, strings.Join(names, ", "))
	}
	return name, nil
}

func ContainerNames(pod *corev1.Pod) []string {
	var names []string
	for _, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		names = append(names, c.Name)
	}
	return names
}

// PodsUsingClaim returns the Pods that use a claim.
func PodsUsingClaim(namespace, claim string, pods []*corev1.Pod) (names []string) {
	for _, pod := range pods {
		for _, used := range provision.Claims(pod) {
			if pod.Namespace == namespace && used == claim && !podstatus.PodFinished(pod) {
				names = append(names, pod.Name)
			}
		}
	}
	return slices.Compact(names)
}

// PodsByWorkload groups Pods by the UID of their top-level workload. counts chooses the Pods.
func PodsByWorkload(
	workloads []object.Object, pods []*corev1.Pod, counts func(top, controller object.Object, pod *corev1.Pod) bool,
) map[types.UID][]*corev1.Pod {
	byUID := map[types.UID]object.Object{}
	for _, w := range workloads {
		byUID[w.GetUID()] = w
	}
	found := map[types.UID][]*corev1.Pod{}
	for _, pod := range pods {
		controller, top := object.Owners(pod, func(ref *metav1.OwnerReference) object.Object { return byUID[ref.UID] })
		if top != nil && counts(top, controller, pod) {
			found[top.GetUID()] = append(found[top.GetUID()], pod)
		}
	}
	return found
}
