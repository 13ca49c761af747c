package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

const (
	oneOffPollInterval = 100 * time.Millisecond
	// oneOffStartLimit leaves time for a large image to be pulled.
	oneOffStartLimit = 10 * time.Minute
)

// runOneOff runs the command for a service that has no Pod, in one that the cluster creates for this session.
func (o *execOptions) runOneOff(cmd *cobra.Command, c *client.Client, service string) (err error) {
	req := nodeproto.OneOffRequest{Namespace: c.Namespace, Service: service}
	req.Pod, err = c.RequestOneOff(cmd.Context(), req)
	if client.IsNotFound(err) {
		return command.Negativef("%s", err)
	}
	if err != nil {
		return err
	}
	ctx, release := context.WithCancel(cmd.Context())
	var keeper sync.WaitGroup
	keeper.Go(func() { keepOneOff(ctx, c, req) })
	defer keeper.Wait()
	defer release()
	pod, err := awaitOneOff(cmd, c, req)
	if err != nil {
		return err
	}
	c.RenewSessionToken(ctx)
	return o.stream(cmd, c, pod, pod.Spec.Containers[0].Name)
}

// keepOneOff renews the lease of a Pod until ctx is done, and then releases it. It ignores errors: the next renewal may
// work, and a lease ends by itself.
func keepOneOff(ctx context.Context, c *client.Client, req nodeproto.OneOffRequest) {
	for backoff.Sleep(ctx, nodeproto.OneOffLease/6) {
		_, _ = c.RequestOneOff(ctx, req)
	}
	req.Done = true
	_, _ = c.RequestOneOff(context.WithoutCancel(ctx), req)
}

// awaitOneOff returns a one-off Pod once its container has been created.
func awaitOneOff(cmd *cobra.Command, c *client.Client, req nodeproto.OneOffRequest) (*corev1.Pod, error) {
	line := &output.Progress{W: cmd.ErrOrStderr()}
	defer line.Clear()
	for start := time.Now(); backoff.Sleep(cmd.Context(), oneOffPollInterval); {
		pod, err := client.Get[*corev1.Pod](cmd.Context(), c, req.Namespace, req.Pod)
		if err != nil {
			return nil, err
		}
		if all := pod.Status.ContainerStatuses; len(all) > 0 && all[0].ContainerID != "" {
			return pod, nil
		}
		problem := podproblem.DiagnosePod(pod)
		why := output.OneLine(cmp.Or(problem.Message, problem.Reason, "it is being created"))
		if hasFailed(pod) || time.Since(start) > oneOffStartLimit {
			return nil, fmt.Errorf("service %s got no container: %s", req.Service, why)
		}
		if time.Since(start) > 3*time.Second {
			line.Show("Waiting for a container of " + req.Service + ": " + why)
		}
	}
	return nil, context.Cause(cmd.Context())
}

// hasFailed reports whether the node has failed to pull a Pod's image or to create its container.
func hasFailed(pod *corev1.Pod) bool {
	failures := []string{"ImagePullBackOff", "ErrImageNeverPull", "CreateContainerConfigError", "CreateContainerError"}
	isFailing := func(s corev1.ContainerStatus) bool {
		return s.State.Waiting != nil && slices.Contains(failures, s.State.Waiting.Reason)
	}
	return podstatus.PodFinished(pod) || slices.ContainsFunc(pod.Status.ContainerStatuses, isFailing)
}
