package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/object"
)

// logsOptions are the flags of `logs`.
type logsOptions struct {
	connection
	container  string
	selector   string
	every      bool // all containers of a Pod
	follow     bool
	previous   bool
	timestamps bool
	tail       int64
	since      time.Duration
}

func logsCommand() *cobra.Command {
	o := &logsOptions{}
	cmd := &cobra.Command{
		Use:     "logs POD | KIND/NAME | -l SELECTOR",
		GroupID: GroupCluster,
		Short:   "Print what a container writes",
		Long: `Prints what a container of a Pod wrote to its standard output and error.

With deployment/NAME, replicaset/NAME or service/NAME one of its Pods is chosen: one that is Ready, if there is any.
Without --container the Pod's first container is shown, or the one its annotation
kubectl.kubernetes.io/default-container names.

With --selector or --all-containers several logs may be printed: one after the other or, with --follow, line by line
as they come. Then each line begins with its Pod and container.`,
		Example: `  mainstay logs web-7d4b9c-x2x5p
  mainstay logs deploy/web -f --tail 20
  mainstay logs web-7d4b9c-x2x5p -c sidecar --since 10m
  mainstay logs -l app=web --all-containers -f
  mainstay logs web-7d4b9c-x2x5p --previous     # print the log from before the container's last restart`,
		Args: o.checkArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args) },
	}
	o.addFlags(cmd)
	o.addNamespace(cmd)
	f := cmd.Flags()
	f.StringVarP(&o.container, "container", "c", "", "container, init container or debug container of the Pod")
	f.StringVarP(&o.selector, "selector", "l", "", "print the logs of all Pods whose labels match, such as app=web")
	f.BoolVar(&o.every, "all-containers", false, "print the logs of all containers, including init and debug ones")
	f.BoolVarP(&o.follow, "follow", "f", false, "keep printing what the container writes")
	f.BoolVarP(&o.previous, "previous", "p", false, "print the log from before the container's last restart")
	f.BoolVar(&o.timestamps, "timestamps", false, "print a timestamp before each line")
	f.Int64Var(&o.tail, "tail", -1, "only the last `N` lines; -1 is all")
	f.DurationVar(&o.since, "since", 0, "only what was written in the last `TIME`, such as 10m")
	return cmd
}

func (o *logsOptions) checkArgs(cmd *cobra.Command, args []string) error {
	_, invalid := labels.Parse(o.selector)
	switch {
	case o.selector == "" && len(args) != 1:
		return usageError(cmd, errors.New("say which Pod: `mainstay logs POD`, or KIND/NAME such as deployment/web"))
	case o.selector != "" && len(args) > 0:
		return usageError(cmd, errors.New("give either a Pod or --selector"))
	case invalid != nil:
		return fmt.Errorf("--selector %q: %w", o.selector, invalid)
	case o.every && o.container != "":
		return errors.New("give either --container or --all-containers")
	case o.tail < -1 || o.since < 0:
		return errors.New("--tail and --since cannot be negative")
	}
	return nil
}

func (o *logsOptions) run(cmd *cobra.Command, args []string) error {
	c, err := o.connection.open()
	if err != nil {
		return err
	}
	pods, err := o.pods(cmd.Context(), c, args)
	if err != nil {
		return err
	}
	if len(pods) == 1 && pods[0].Spec.NodeName == "" {
		why, _ := podTrouble(pods[0])
		return no("pod %q has written nothing, for it is on no node yet: %s", pods[0].Name, why)
	}
	containers, err := o.containers(cmd.ErrOrStderr(), pods)
	if err != nil {
		return err
	}
	if len(containers) == 1 {
		return o.stream(cmd.Context(), c, containers[0], cmd.OutOrStdout())
	}
	return o.streamAll(cmd.Context(), c, containers, cmd.OutOrStdout())
}

// stream copies the log of one container to w, until the log or ctx ends.
func (o *logsOptions) stream(ctx context.Context, c *client, from podContainer, w io.Writer) error {
	body, err := c.open(ctx, request{
		path:   pathOf(object.KindFor[*corev1.Pod](), from.pod.Namespace, from.pod.Name) + "/log",
		query:  o.query(from.container),
		accept: "*/*",
	})
	if err != nil {
		return err
	}
	defer body.Close()
	log := &failedRead{Reader: body}
	_, err = io.Copy(w, log)
	if log.failed {
		return fmt.Errorf("the log of %s broke off: %w", from.pod.Name, c.whyCutOff(ctx, from.pod, "log"))
	}
	return err
}

// failedRead tells an error of reading from one of writing, which io.Copy does not.
type failedRead struct {
	io.Reader
	failed bool
}

func (f *failedRead) Read(p []byte) (int, error) {
	n, err := f.Reader.Read(p)
	f.failed = err != nil && !errors.Is(err, io.EOF)
	return n, err
}

func (o *logsOptions) query(container string) url.Values {
	q := url.Values{"container": {container}}
	for name, on := range map[string]bool{"follow": o.follow, "previous": o.previous, "timestamps": o.timestamps} {
		if on {
			q.Set(name, "true")
		}
	}
	if o.tail >= 0 {
		q.Set("tailLines", strconv.FormatInt(o.tail, 10))
	}
	if o.since > 0 { // rounded up: the API takes whole seconds
		q.Set("sinceSeconds", strconv.FormatInt(int64((o.since+time.Second-1)/time.Second), 10))
	}
	return q
}

// choose returns the container of a Pod whose log is wanted. If the Pod has several and the user named none, it prints
// its choice to w.
func (o *logsOptions) choose(w io.Writer, pod *corev1.Pod) (string, error) {
	names := containerNames(pod)
	if o.container != "" {
		for _, c := range pod.Spec.EphemeralContainers {
			names = append(names, c.Name)
		}
		if !slices.Contains(names, o.container) {
			return "", no("pod %q has no container %q; it has %s", pod.Name, o.container, strings.Join(names, ", "))
		}
		return o.container, nil
	}
	if name := pod.Annotations["kubectl.kubernetes.io/default-container"]; slices.Contains(names, name) {
		return name, nil
	}
	if len(pod.Spec.Containers) == 0 {
		return "", no("pod %q has no containers", pod.Name)
	}
	name := pod.Spec.Containers[0].Name
	if len(pod.Spec.Containers) > 1 {
		fmt.Fprintf(w, "Container %s of %s; the others are given by -c.\n", name, strings.Join(names, ", "))
	}
	return name, nil
}

func containerNames(pod *corev1.Pod) []string {
	var names []string
	for _, c := range pod.Spec.Containers {
		names = append(names, c.Name)
	}
	for _, c := range pod.Spec.InitContainers {
		names = append(names, c.Name)
	}
	return names
}

// findPod returns the Pod that arg names: NAME, pod/NAME, or KIND/NAME of an object that selects Pods.
func findPod(ctx context.Context, c *client, arg string) (*corev1.Pod, error) {
	if !strings.Contains(arg, "/") {
		arg = "pod/" + arg
	}
	t, err := parseSlash(arg)
	if err != nil {
		return nil, err
	}
	name := t.names[0]
	if t.kind.Kind == "Pod" {
		pod, err := one[*corev1.Pod](ctx, c, c.namespace, name)
		if isNotFound(err) {
			return nil, no("%s", c.notFound(ctx, t.kind, name))
		}
		return pod, err
	}
	if t.kind.Kind == "CronJob" {
		return podOfNewestRun(ctx, c, name)
	}
	selector, err := selectorOf(ctx, c, t.kind, name)
	if isNotFound(err) {
		return nil, no("%s", c.notFound(ctx, t.kind, name))
	}
	if err != nil {
		return nil, err
	}
	pods, _, err := list[*corev1.Pod](ctx, c, c.namespace, url.Values{"labelSelector": {selector.String()}})
	if err != nil {
		return nil, err
	}
	if t.kind.Workload != nil {
		pods = slices.DeleteFunc(pods, func(p *corev1.Pod) bool { return !belongsTo(p, name) })
	}
	if len(pods) == 0 {
		return nil, no("%s %q has no Pods now", strings.ToLower(t.kind.Kind), name)
	}
	return slices.MinFunc(pods, byUsefulness), nil
}

// belongsTo reports whether the workload of that name owns the Pod. Pods of other workloads may have the same labels.
func belongsTo(p *corev1.Pod, workload string) bool {
	owner := metav1.GetControllerOfNoCopy(p)
	hash := p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	return owner != nil && (owner.Name == workload || owner.Name == workload+"-"+hash)
}

// selectorOf returns the selector for the Pods of an object: its spec.selector, which in a Service is a map of labels.
func selectorOf(ctx context.Context, c *client, k object.Kind, name string) (labels.Selector, error) {
	var obj struct {
		Spec struct {
			Selector json.RawMessage `json:"selector"`
		} `json:"spec"`
	}
	if err := c.get(ctx, request{path: pathOf(k, c.namespace, name)}, &obj); err != nil {
		return nil, err
	}
	if len(obj.Spec.Selector) == 0 {
		return nil, no("%s %q selects no Pods; name a pod, a service, or a workload such as a deployment",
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

// byUsefulness orders Pods by how likely their logs are wanted: Ready ones first, then running ones, those being
// deleted last. Among equals, newer Pods come first.
func byUsefulness(a, b *corev1.Pod) int {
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
