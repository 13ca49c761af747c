package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// eventUnhealthy is the reason of Events about failed probes.
const eventUnhealthy = "Unhealthy"

// mayWaitForItsNode reports whether a Pod is the only container of a service, on an unreachable node. If the node has
// data, its own check gives the advice, together with what that would lose.
func mayWaitForItsNode(in *inputs, pod *corev1.Pod, node *corev1.Node) bool {
	_, workload := tables.Owners(in.view, pod)
	isAlone := workload != nil && overlap.HasOneContainer(workload)
	return isAlone && object.NodeUnreachable(node) && len(claimsOn(in, node)) == 0
}

// explainPod returns the steps that say why a Pod does not run, and the subjects that may be the cause.
func explainPod(in *inputs, pod *corev1.Pod) (steps []Step, dependsOn []Ref) {
	h := classify(in, pod)
	step := podStep(pod, h)
	if task := taskAwaitedBy(in, pod); task.VolumeTask != nil && pod.Spec.NodeName == "" {
		step.Text = wording.Short(pod).String() + " is waiting for its data"
		return []Step{step}, []Ref{RefOf(task.VolumeTask)}
	}
	if h.problem.Severity == podproblem.Unscheduled {
		return explainUnscheduled(in, pod, step)
	}
	if node := in.nodeNamed(pod.Spec.NodeName); node != nil && !object.NodeReady(node) {
		step.Text = wording.Short(pod).String() + " is on node " + node.Name
		if mayWaitForItsNode(in, pod, node) {
			step.Text += " (if that host is permanently off, `mainstay node abandon " + node.Name + "` replaces it)"
		}
		step.Command, step.Log = describePodCommand(pod), nil // the node serves no logs
		return []Step{step}, []Ref{RefOf(node)}
	}
	if node := restartedNode(in, pod); node != nil {
		step.Text = wording.Short(pod).String() + " is starting again"
		return []Step{step}, []Ref{RefOf(node)}
	}
	steps, dependsOn = []Step{step}, claimsOf(pod)
	switch h.reason {
	case reasonNotReady:
		steps = slices.Concat(steps, lastProbeFailure(in, pod), blockedConnection(in, pod), untriedConfig(in, pod))
		return steps, append(dependsOn, servicesUsedBy(in.view, pod)...)
	case reasonExited:
		steps = append(steps, untriedConfig(in, pod)...)
		return append(steps, restartAdvice(in, pod)), append(dependsOn, servicesUsedBy(in.view, pod)...)
	case reasonCrashing, reasonSlowStart:
		if tables.KilledByProbe(in.view, pod) {
			steps = append(steps, lastProbeFailure(in, pod)...)
		}
		steps = slices.Concat(steps, blockedConnection(in, pod), untriedConfig(in, pod))
		return steps, append(dependsOn, servicesUsedBy(in.view, pod)...)
	}
	return steps, append(dependsOn, externalSecretsOf(in.view, pod)...)
}

// untriedConfig returns a step if the configuration of a Pod has changed since a container of its workload last worked.
func untriedConfig(in *inputs, pod *corev1.Pod) []Step {
	for _, u := range tables.LatestRevision(in.view).Status.Untried {
		if Ref(u.Workload) == workloadRefOf(in.view, pod) && u.Reaches(pod) && hasRunSince(pod, u.Since.Time) {
			commit := display.ShortCommit(u.Revision)
			const format = "no container has worked with %s %s since commit %s changed it"
			text := fmt.Sprintf(format, u.Config.Kind, u.Config.Name, commit)
			return []Step{{Ref: RefOf(pod), Text: text, Commit: commit}}
		}
	}
	return nil
}

// hasRunSince reports whether a container of a Pod has started after a time.
func hasRunSince(pod *corev1.Pod, t time.Time) bool {
	hasEndedRun := func(c corev1.ContainerStatus) bool {
		last := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
		return last != nil && last.StartedAt.After(t)
	}
	return lastStart(pod).After(t) || slices.ContainsFunc(pod.Status.ContainerStatuses, hasEndedRun)
}

// restartAdvice says how to start a container again that the option restart keeps stopped.
func restartAdvice(in *inputs, pod *corev1.Pod) Step {
	step := Step{Ref: RefOf(pod), Text: "its Docker option restart keeps it stopped: restart it, or remove the option"}
	if pod.Labels[object.ComposeServiceLabel] != "" {
		step.Text = "its restart policy keeps it stopped: restart it, or set restart: unless-stopped"
	}
	if _, top := tables.Owners(in.view, pod); top != nil {
		step.Command = in.command("restart", RefOf(top))
	}
	return step
}

// explainUnscheduled looks for a node that a Pod needs but cannot use. If there is none, step quotes the scheduler.
func explainUnscheduled(in *inputs, pod *corev1.Pod, step Step) (steps []Step, dependsOn []Ref) {
	pending := step
	pending.Text = wording.Short(pod).String() + " is Pending"
	for _, claim := range claimsOf(pod) {
		if node := in.nodeNamed(volumeNode(in.view, claim)); node != nil && rejects(node, pod) {
			text := "its volume is on node " + node.Name + whyVolumeStays(in.view, claim, node)
			return []Step{pending, {Ref: claim, Text: text}}, []Ref{RefOf(node)}
		}
	}
	if node := onlyNodeFor(in, pod); node != nil && rejects(node, pod) {
		return []Step{pending}, []Ref{RefOf(node)}
	}
	return []Step{step}, slices.Concat(claimsOf(pod), stalledPools(in), failedNodesFor(in, pod))
}

// failedNodesFor returns the nodes whose failure may have left no room for a Pod. That is not the cause in a rollout.
func failedNodesFor(in *inputs, pod *corev1.Pod) (nodes []Ref) {
	if !in.past.complete {
		return nil
	}
	in.watch(Ref{Kind: kindNode})
	selector := labels.SelectorFromValidatedSet(pod.Spec.NodeSelector)
	for node := range state.List[*corev1.Node](in.view, "") {
		hasFailed := len(node.Status.Conditions) > 0 && !object.NodeReady(node) && !node.Spec.Unschedulable
		if hasFailed && !isOutOfService(node) && selector.Matches(labels.Set(node.Labels)) {
			nodes = append(nodes, RefOf(node))
		}
	}
	return nodes
}

// whyVolumeStays completes a sentence about a local volume that a drain does not move. Otherwise it returns "".
func whyVolumeStays(view state.Reader, ref Ref, node *corev1.Node) string {
	claim, ok := objectOf(view, ref).(*corev1.PersistentVolumeClaim)
	if !ok || !object.NodeReady(node) || !slices.ContainsFunc(node.Spec.Taints, isDrainTaint) {
		return ""
	}
	volume := volumes.BoundVolume(view, claim)
	if why := volumes.WhyNotMovable(view, claim); why != "" && volume != nil && volumes.IsLocal(volume) {
		return ", and cannot be moved (" + why + ")"
	}
	return ""
}

// nodeNamed returns a node, or nil if there is none of that name.
func (in *inputs) nodeNamed(name string) *corev1.Node {
	if name == "" {
		return nil
	}
	in.watch(Ref{Kind: kindNode, Name: name})
	node, _ := state.Get[*corev1.Node](in.view, state.Key{Name: name})
	return node
}

// onlyNodeFor returns the node that a Pod selects by name, or the cluster's only node. Otherwise it returns nil.
func onlyNodeFor(in *inputs, pod *corev1.Pod) *corev1.Node {
	name, _ := tables.ProjectNode(in.view, pod)
	name = cmp.Or(name, pod.Spec.NodeSelector[corev1.LabelHostname])
	if name == "" && state.Len[*corev1.Node](in.view) == 1 {
		for node := range state.List[*corev1.Node](in.view, "") {
			name = node.Name
		}
	}
	return in.nodeNamed(name)
}

// volumeNode returns the node that holds a claim's data, or "".
func volumeNode(view state.Reader, ref Ref) string {
	claim, ok := objectOf(view, ref).(*corev1.PersistentVolumeClaim)
	if !ok {
		return ""
	}
	volume, ok := state.Get[*corev1.PersistentVolume](view, state.Key{Name: claim.Spec.VolumeName})
	if !ok {
		return ""
	}
	return provision.VolumeNode(volume)
}

// rejects reports whether a node takes no new Pod because it is down, cordoned or drained.
func rejects(node *corev1.Node, pod *corev1.Pod) bool {
	if !object.NodeReady(node) || node.Spec.Unschedulable {
		return true
	}
	return slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool {
		namesTaint := func(t corev1.Toleration) bool { return t.Key == "" || t.Key == taint.Key }
		return isDrainTaint(taint) && !slices.ContainsFunc(pod.Spec.Tolerations, namesTaint)
	})
}

func claimsOf(pod *corev1.Pod) (claims []Ref) {
	for _, name := range provision.Claims(pod) {
		claims = append(claims, Ref{Kind: kindClaim, Namespace: pod.Namespace, Name: name})
	}
	return claims
}

// externalSecretsOf returns the ExternalSecrets and Certificates whose Secrets a Pod waits for.
func externalSecretsOf(view state.Reader, pod *corev1.Pod) (refs []Ref) {
	for ref := range podspec.References(&pod.Spec) {
		key := state.Key{Namespace: pod.Namespace, Name: ref.Name}
		if ref.Kind != kindSecret || tables.SecretPending(view, key) == "" {
			continue
		}
		if external := tables.ExternalSecretOf(view, key); external != nil {
			refs = append(refs, RefOf(external))
		} else if certificate := tables.CertificateOf(view, key); certificate != nil {
			refs = append(refs, RefOf(certificate))
		}
	}
	return refs
}

// lastProbeFailure returns a step for the Pod's last failed probe, if there is one. It omits the probe's output.
func lastProbeFailure(in *inputs, pod *corev1.Pod) []Step {
	in.watch(RefOf(pod))
	text := tables.LastProbeFailure(in.view, pod)
	if text == "" {
		return nil
	}
	return []Step{{Ref: Ref{Kind: kindEvent, Namespace: pod.Namespace}, Text: text}}
}
