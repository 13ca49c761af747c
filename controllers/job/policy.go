package job

import (
	"cmp"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// matchPodFailurePolicy returns the action of the first rule that matches a failed Pod, and why it matches. If no rule
// matches, the action is Count.
func matchPodFailurePolicy(
	policy *batchv1.PodFailurePolicy, pod *corev1.Pod,
) (action batchv1.PodFailurePolicyAction, why string) {
	if policy == nil {
		return batchv1.PodFailurePolicyActionCount, ""
	}
	for i, rule := range policy.Rules {
		match := cmp.Or(matchingExit(rule.OnExitCodes, pod), matchingCondition(rule.OnPodConditions, pod))
		if match != "" {
			return rule.Action, fmt.Sprintf("%s, matching podFailurePolicy rule at index %d", match, i)
		}
	}
	return batchv1.PodFailurePolicyActionCount, ""
}

// matchingExit describes the first exit code that meets the requirement, or returns "". Exit code 0 never matches.
func matchingExit(want *batchv1.PodFailurePolicyOnExitCodesRequirement, pod *corev1.Pod) string {
	if want == nil {
		return ""
	}
	for _, c := range slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses) {
		exit := c.State.Terminated
		if exit == nil || exit.ExitCode == 0 || want.ContainerName != nil && *want.ContainerName != c.Name {
			continue
		}
		if slices.Contains(want.Values, exit.ExitCode) == (want.Operator == batchv1.PodFailurePolicyOnExitCodesOpIn) {
			return fmt.Sprintf("Container %s for pod %s exited with code %d", c.Name, pod.Name, exit.ExitCode)
		}
	}
	return ""
}

// matchingCondition describes the first condition of the Pod that matches a pattern, or returns "".
func matchingCondition(patterns []batchv1.PodFailurePolicyOnPodConditionsPattern, pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if slices.Contains(patterns, batchv1.PodFailurePolicyOnPodConditionsPattern{Type: c.Type, Status: c.Status}) {
			return fmt.Sprintf("Pod %s has condition %s=%s", pod.Name, c.Type, c.Status)
		}
	}
	return ""
}

// matchSuccessPolicy returns the position of the first rule of a success policy that the succeeded indexes meet, or -1.
func matchSuccessPolicy(policy *batchv1.SuccessPolicy, succeeded indexSet, completions int) int {
	if policy == nil {
		return -1
	}
	return slices.IndexFunc(policy.Rules, func(rule batchv1.SuccessPolicyRule) bool {
		have, need := succeeded.count(), completions
		if rule.SucceededIndexes != nil {
			listed := parseIndexes(*rule.SucceededIndexes, completions)
			have, need = succeeded.countCommon(listed), listed.count()
		}
		if rule.SucceededCount != nil {
			need = min(need, int(*rule.SucceededCount))
		}
		return have > 0 && have >= need
	})
}
