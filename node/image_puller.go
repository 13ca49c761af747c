package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// pullingEventDelay is how long EnsureImage may take before a Pulling Event is recorded.
	pullingEventDelay = time.Second
	// messageEngineSlow is the prefix of a container's waiting message if the engine did not respond to an image
	// request.
	messageEngineSlow = "the container engine is slow or down: "
)

// imagePuller pulls the images of one Pod's containers. It is safe for concurrent use.
type imagePuller struct {
	*workerDeps
	ref nodeproto.PodRef
}

// pull ensures that the image of a container's next instance is present.
func (ip imagePuller) pull(ctx context.Context, pod *corev1.Pod, c *corev1.Container, n int) (effect, error) {
	errTimeout := fmt.Errorf("pulling image %q took longer than %s", c.Image, runtime.PullTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, runtime.PullTimeout, errTimeout)
	defer cancel()
	start := time.Now()
	pullingEvent := time.AfterFunc(pullingEventDelay, func() {
		ip.recorder.Normal(pod, c.Name, "Pulling", fmt.Sprintf("Pulling image %q", c.Image))
	})
	secrets := ip.pullSecrets(pod, c.Image)
	ref, policy := runtime.ImageToRun(pod, c)
	id, err := ip.ensureImage(ctx, ref, policy, secrets.fetch)
	current := pullingEvent.Stop() && policy != corev1.PullAlways
	if err != nil && secrets.failed && n > 0 {
		if localID, localErr := ip.rt.EnsureImage(ctx, ref, corev1.PullNever, nil); localErr == nil {
			id = localID
			err = nil
			current = true // a container that ran before must restart even if no server is reachable
		}
	}
	if err == nil {
		err = ip.ensureMountedImages(ctx, pod)
	}
	if err != nil {
		return ip.handlePullError(ctx, pod, c, err)
	}
	message := fmt.Sprintf("Container image %q is present on machine", c.Image)
	if !current {
		message = fmt.Sprintf("Successfully pulled image %q in %s", c.Image, time.Since(start).Round(time.Millisecond))
	}
	ip.recorder.Normal(pod, c.Name, "Pulled", message)
	return func(o *observedState) {
		state := o.container(c.Name)
		state.Image = pulledImage{Ref: c.Image, ID: id, Attempt: n}
		if isPullReason(state.Failure.Reason) || state.Failure.EngineSlow || state.Failure.AwaitsImage {
			state.Failure = syncFailure{}
		}
	}, nil
}

// ensureImage is like the runtime's EnsureImage, but asks the feature that provides the image, if there is one.
func (d *workerDeps) ensureImage(
	ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets,
) (string, error) {
	if source := d.hooks.sourceOf(ref); source != nil {
		return source.EnsureImage(ctx, ref)
	}
	return d.rt.EnsureImage(ctx, ref, policy, secrets)
}

// ensureMountedImages ensures those that a feature provides. The runtime pulls the others itself.
func (ip imagePuller) ensureMountedImages(ctx context.Context, pod *corev1.Pod) (err error) {
	for i := range pod.Spec.Volumes {
		if image := pod.Spec.Volumes[i].Image; image != nil && ip.hooks.sourceOf(image.Reference) != nil {
			_, ensureErr := ip.ensureImage(ctx, image.Reference, image.PullPolicy, nil)
			err = errors.Join(err, ensureErr)
		}
	}
	return err
}

// handlePullError records that a pull has failed with err.
func (ip imagePuller) handlePullError(
	ctx context.Context, pod *corev1.Pod, c *corev1.Container, err error,
) (effect, error) {
	if cause := cancellationCause(ctx, err); cause != nil {
		return nil, cause
	}
	if wait, ok := errors.AsType[*runtime.WaitError](err); ok {
		failure := syncFailure{Reason: runtime.DefaultWaitingReason(pod), Message: wait.Message, AwaitsImage: true}
		return func(o *observedState) {
			recordFailure(o, &o.container(c.Name).Failure, failure, runtime.WaitBackoff)
		}, err
	}
	if errors.Is(err, runtime.ErrUnresponsive) {
		failure := syncFailure{
			Reason:     runtime.DefaultWaitingReason(pod),
			Message:    messageEngineSlow + err.Error(),
			EngineSlow: true,
		}
		ip.recorder.Warning(pod, c.Name, "EngineUnresponsive", failure.Message)
		return func(o *observedState) {
			recordFailure(o, &o.container(c.Name).Failure, failure, runtime.RetryBackoff)
		}, err
	}
	reader := wording.For(pod)
	failure := pullFailure(reader, c, err)
	switch ref, _ := runtime.ImageToRun(pod, c); {
	case ref != c.Image:
		failure.Message += "; this is the image that ran before: if it has been deleted, `mainstay restart` takes " +
			"the one that has the tag now"
	case c.ImagePullPolicy == corev1.PullAlways && ip.hasImage(ctx, c.Image):
		failure.Message += reader.Text(wording.ImageIsLocal) // for those who build images on the node itself
	}
	ip.recorder.Warning(pod, c.Name, "Failed", fmt.Sprintf("Failed to pull image %q: %s", c.Image, failure.Message))
	ip.recorder.Warning(pod, c.Name, "Failed", "Error: "+reader.Reason(failure.Reason))
	return func(o *observedState) {
		recordFailure(o, &o.container(c.Name).Failure, failure, runtime.ContainerBackoff)
	}, err
}

// hasImage reports whether the engine has an image.
func (ip imagePuller) hasImage(ctx context.Context, ref string) bool {
	_, err := ip.rt.EnsureImage(ctx, ref, corev1.PullNever, nil)
	return err == nil
}

// isPullReason reports whether a failure's reason is about pulling an image.
func isPullReason(reason string) bool {
	return reason == reasonErrImagePull || reason == reasonImageNeverPull
}

func pullFailure(reader wording.Reader, c *corev1.Container, err error) syncFailure {
	if errors.Is(err, runtime.ErrImageNeverPull) {
		return syncFailure{Reason: reasonImageNeverPull, Message: reader.Text(wording.NeverPulled, c.Image)}
	}
	return syncFailure{Reason: reasonErrImagePull, Message: runtime.PullMessage(err)}
}
