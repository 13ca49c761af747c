package convert

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

func (s *service) deploy() types.DeployConfig { return ptr.Deref(s.Deploy, types.DeployConfig{}) }

// scaleKey returns the key with the number of replicas.
func (s *service) scaleKey() project.Key {
	if s.written.Get("scale") != nil {
		return s.key.Child("scale")
	}
	return s.key.Child("deploy", "replicas")
}

// checkMode reports a mode or a number of replicas that the service's workload cannot have.
func (b podBuilder) checkMode(s *service) {
	owner, key := s.pod.owner, s.key.Child("deploy", "mode")
	switch mode := s.deploy().Mode; {
	case s != owner && s.GetScale() != 1 && s.GetScale() != owner.GetScale():
		b.refuse(object.CodeConflict, s.scaleKey(),
			"the service has the network of %s, and so its number of replicas: remove this one", owner.Name)
	case s != owner && s.deploy().UpdateConfig != nil:
		b.note(object.CodeNoEffect, s.key.Child("deploy", "update_config"),
			"has no effect, because the service is updated together with %s", owner.Name)
	case mode == "" || mode == "replicated":
	case mode != "global" && mode != "replicated-job":
		b.refuse(object.CodeUnsupportedValue, key, "is not supported: use replicated, global or replicated-job")
	case s.pod.kind() == "Deployment":
		b.note(object.CodeNoEffect, key, "has no effect, because the service has a volume or shares a network")
	}
}

// updateDelay returns how many seconds a new Pod must be ready before the update continues.
func (s *service) updateDelay() int32 {
	return seconds(new(s.updateConfig().Delay))
}

// restartPolicy says when a container is restarted.
type restartPolicy struct {
	condition string // dockeropts.RestartNo, dockeropts.RestartOnFailure, or "" for always
	retries   *int32 // after failures; nil is unlimited
}

// restartPolicy reads deploy.restart_policy, or else restart.
func (s *service) restartPolicy(r *report) (policy restartPolicy) {
	condition, retries, _ := strings.Cut(cmp.Or(s.Restart, dockeropts.RestartNo), ":")
	key := s.key.Child("restart")
	if declared := s.deploy().RestartPolicy; declared != nil {
		condition, key = cmp.Or(declared.Condition, "any"), s.key.Child("deploy", "restart_policy", "condition")
		retries = fmt.Sprint(ptr.Deref(declared.MaxAttempts, 0))
	}
	n, err := strconv.ParseUint(cmp.Or(retries, "0"), 10, 31)
	switch {
	case condition == dockeropts.RestartNo, condition == "none":
		return restartPolicy{condition: dockeropts.RestartNo}
	case condition == dockeropts.RestartOnFailure && err == nil && n > 0:
		return restartPolicy{condition: condition, retries: new(int32(n))}
	case condition == dockeropts.RestartOnFailure && err == nil:
		return restartPolicy{condition: condition}
	case condition != "always" && condition != "unless-stopped" && condition != "any":
		r.refuse(object.CodeInvalidValue, key, `must be "no", always, unless-stopped, on-failure or on-failure:RETRIES`)
	case s.isScheduled():
		r.note(object.CodeNoEffect, key, `has no effect on a scheduled service: write "no", or on-failure:RETRIES`)
		return restartPolicy{condition: dockeropts.RestartNo}
	case s.mustComplete:
		r.note(object.CodeNoEffect, key, "the service is restarted only after a failure, because another one waits "+
			"for it to complete")
	case n > 0:
		r.note(object.CodeNoEffect, key, "max_attempts has no effect unless the condition is on-failure")
	}
	return policy
}

// setRestart sets the restart policy of a container that is not part of a Job.
func (b podBuilder) setRestart(s *service) {
	policy := s.restartPolicy(b.report)
	s.options.Restart, s.options.OneShot = policy.condition, policy.condition != ""
	if policy.retries != nil {
		s.options.Restart += fmt.Sprint(":", *policy.retries)
	}
}

// setConstraints converts deploy.placement.
func (b podBuilder) setConstraints(s *service) {
	placement, key := s.deploy().Placement, s.key.Child("deploy", "placement")
	spec, own := &s.pod.template.Spec, &metav1.LabelSelector{MatchLabels: b.selector(s)}
	for i, constraint := range placement.Constraints {
		b.addConstraint(s, constraint, key.Child("constraints", i))
	}
	for i, preference := range placement.Preferences {
		label := nodeLabel(preference.Spread)
		if label == "" {
			b.refuse(object.CodeUnsupportedValue, key.Child("preferences", i), "must spread by node.labels.NAME")
			continue
		}
		s.pod.origins["spec.topologySpreadConstraints"] = key.Child("preferences")
		spec.TopologySpreadConstraints = append(spec.TopologySpreadConstraints, corev1.TopologySpreadConstraint{
			MaxSkew:           1,
			TopologyKey:       label,
			WhenUnsatisfiable: corev1.ScheduleAnyway,
			LabelSelector:     own,
		})
	}
	switch limit := placement.MaxReplicas; {
	case limit == 1:
		spec.Affinity = cmp.Or(spec.Affinity, &corev1.Affinity{})
		apart := []corev1.PodAffinityTerm{{LabelSelector: own, TopologyKey: corev1.LabelHostname}}
		spec.Affinity.PodAntiAffinity = &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: apart}
	case limit > 1 && limit < uint64(s.GetScale()):
		b.refuse(object.CodeUnsupportedValue, key.Child("max_replicas_per_node"),
			"can only be 1: change it, or remove it, since replicas are spread over the nodes anyway")
	}
}

func (b podBuilder) addConstraint(s *service, constraint string, key project.Key) {
	operator := corev1.NodeSelectorOpNotIn
	attribute, value, ok := strings.Cut(constraint, "!=")
	if !ok {
		operator = corev1.NodeSelectorOpIn
		attribute, value, ok = strings.Cut(constraint, "==")
	}
	attribute, value = strings.TrimSpace(attribute), strings.TrimSpace(value)
	switch label := nodeLabel(attribute); {
	case ok && attribute == "node.role":
		b.note(object.CodeNoEffect, key, "has no effect, because nodes have no role: use node.labels.NAME")
	case !ok || label == "":
		b.refuse(object.CodeUnsupportedValue, key, "is not supported: compare node.hostname, node.labels.NAME, "+
			"node.platform.os or node.platform.arch with == or !=")
	case label == corev1.LabelArchStable:
		s.requireNodes(key, label, operator, architecture(value))
	default:
		s.requireNodes(key, label, operator, value)
	}
}

// nodeLabel returns the label for an attribute of a Swarm node, or "".
func nodeLabel(attribute string) string {
	if label, ok := strings.CutPrefix(attribute, "node.labels."); ok {
		return label
	}
	return map[string]string{
		"node.hostname":      corev1.LabelHostname,
		"node.platform.os":   corev1.LabelOSStable,
		"node.platform.arch": corev1.LabelArchStable,
	}[attribute]
}

// requireNodes restricts the nodes of a service's Pod by a label.
func (s *service) requireNodes(key project.Key, label string, operator corev1.NodeSelectorOperator, value string) {
	spec := &s.pod.template.Spec
	spec.Affinity = cmp.Or(spec.Affinity, &corev1.Affinity{})
	nodes := cmp.Or(spec.Affinity.NodeAffinity, &corev1.NodeAffinity{})
	required := cmp.Or(nodes.RequiredDuringSchedulingIgnoredDuringExecution,
		&corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{}}})
	spec.Affinity.NodeAffinity, nodes.RequiredDuringSchedulingIgnoredDuringExecution = nodes, required
	term := &required.NodeSelectorTerms[0]
	const path = "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0]"
	s.pod.origins[fmt.Sprintf("%s.matchExpressions[%d]", path, len(term.MatchExpressions))] = key
	term.MatchExpressions = append(term.MatchExpressions,
		corev1.NodeSelectorRequirement{Key: label, Operator: operator, Values: []string{value}})
}
