package compose

import (
	"cmp"
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/dockerjoin"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/hook"
)

// reasonFailedJoin is the reason of the Event for a Docker network that a Pod cannot join.
const reasonFailedJoin = "FailedJoinNetwork"

// networks delays a service until its names work, and reports whether it is on the networks that it asks for.
type networks struct{ *hook.Node }

func (n networks) feature() hook.Feature {
	return hook.Feature{
		Steps: hook.Steps{BeforeSandbox: n.waitForService, BeforeStart: n.waitForNames},
		PodStatus: []hook.PodStatus{
			{Condition: dockeropts.NetworkNotJoined, Add: addJoinProblem},
			{Condition: dockerjoin.Condition, IsVerbatim: true, Add: addAppliedJoins},
			{IsVerbatim: true, Add: n.recordJoinProblem}, // it compares messages after their redaction
		},
	}
}

func (n networks) waitForService(ctx context.Context, pod *corev1.Pod) {
	if hasNetworkNames(pod) {
		n.Routes.WaitForService(ctx, pod)
	}
}

// waitForNames delays a container until its first query and its first connection can succeed.
func (n networks) waitForNames(ctx context.Context, s *hook.Start) {
	if hasNetworkNames(s.Pod) {
		n.Routes.WaitForNames(ctx, s.Pod.UID, s.Sandbox.IP.String())
	}
}

func hasNetworkNames(pod *corev1.Pod) bool {
	options, _ := dockeropts.PodOptionsOf(pod.Annotations)
	return options.DockerDNS && !pod.Spec.HostNetwork
}

// addJoinProblem adds dockeropts.NetworkNotJoined, if Docker has a network of the Pod. An agent that has just
// started keeps the last one until it has looked at the networks.
func addJoinProblem(p *hook.PodState, s *hook.Status) {
	c := corev1.PodCondition{Type: dockeropts.NetworkNotJoined, Status: corev1.ConditionTrue}
	switch last := p.LastCondition(c.Type); {
	case p.Sandbox.JoinError != "":
		c.Message = p.Sandbox.JoinError
	case p.Sandbox.AddressWarning != "":
		c.Reason, c.Message = dockerjoin.AddressChanged, p.Sandbox.AddressWarning
	case p.Sandbox.HasDockerNetwork:
		c.Status = corev1.ConditionFalse
	case p.Sandbox.Running && p.Sandbox.AppliedJoins == "" && last.Status != corev1.ConditionUnknown:
		c = last
	default:
		return
	}
	s.AddCondition(p, c)
}

// addAppliedJoins adds dockerjoin.Condition. It must not be redacted, because servers compare it.
func addAppliedJoins(p *hook.PodState, s *hook.Status) {
	c := corev1.PodCondition{Type: dockerjoin.Condition, Status: corev1.ConditionTrue}
	last := p.LastCondition(c.Type).Message
	c.Message = cmp.Or(p.Sandbox.AppliedJoins, last)
	if c.Message != last {
		s.IsUrgent = true // a commit may be waiting for a network
	}
	if c.Message == dockerjoin.Failed {
		c.Status = corev1.ConditionFalse
	}
	if c.Message != "" {
		s.Conditions = append(s.Conditions, c)
	}
}

// recordJoinProblem records an Event for each new problem with a Docker network.
func (n networks) recordJoinProblem(p *hook.PodState, s *hook.Status) {
	c := podstatus.PodCondition(&corev1.Pod{Status: s.PodStatus}, dockeropts.NetworkNotJoined)
	if p.IsReported && c.Message != "" && c.Message != p.LastCondition(c.Type).Message {
		n.Events.Warning(p.Pod, "", cmp.Or(c.Reason, reasonFailedJoin), "The service "+c.Message)
	}
}
