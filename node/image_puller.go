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
	// pullTimeout is longer than any pull takes. The runtime cancels pulls that stall.
	pullTimeout = 6 * time.Hour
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
	errTimeout := fmt.Errorf("pulling image %q took longer than %s", c.Image, pullTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, pullTimeout, errTimeout)
	defer cancel()
	start := time.Now()
	pullingEvent := time.AfterFunc(pullingEventDelay, func() {
		ip.recorder.normal(pod, c.Name, "Pulling", fmt.Sprintf("Pulling image %q", c.Image))
	})
	secrets := ip.pullSecrets(pod, c.Image)
	ref, policy := imageToRun(pod, c)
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
		err = ip.ensureBuiltVolumes(ctx, pod)
	}
	if err != nil {
		return ip.handlePullError(ctx, pod, c, err)
	}
	message := fmt.Sprintf("Container image %q is present on machine", c.Image)
	if !current {
		message = fmt.Sprintf("Successfully pulled image %q in %s", c.Image, time.Since(start).Round(time.Millisecond))
	}
	ip.recorder.normal(pod, c.Name, "Pulled", message)
	return func(o *observedState) {
		state := o.container(c.Name)
		state.Image = pulledImage{Ref: c.Image, ID: id, Attempt: n}
		if isPullReason(state.Failure.Reason) || state.Failure.EngineSlow || state.Failure.AwaitsImage {
			state.Failure = syncFailure{}
		}
	}, nil
}

// handlePullError records that a pull has failed with err.
func (ip imagePuller) handlePullError(
	ctx context.Context, pod *corev1.Pod, c *corev1.Container, err error,
) (effect, error) {
	if cause := cancellationCause(ctx, err); cause != nil {
		return nil, cause
	}
	if wait, ok := errors.AsType[*runtime.WaitError](err); ok {
		failure := syncFailure{Reason: defaultWaitingReason(pod), Message: wait.Message, AwaitsImage: true}
		return func(o *observedState) { recordFailure(o, &o.container(c.Name).Failure, failure, waitBackoff) }, err
	}
	if errors.Is(err, runtime.ErrUnresponsive) {
		failure := syncFailure{
			Reason:     defaultWaitingReason(pod),
			Message:    messageEngineSlow + err.Error(),
			EngineSlow: true,
		}
		ip.recorder.warning(pod, c.Name, "EngineUnresponsive", failure.Message)
		return func(o *observedState) { recordFailure(o, &o.container(c.Name).Failure, failure, retryBackoff) }, err
	}
	reader := wording.For(pod)
	failure := pullFailure(reader, c, err)
	switch ref, _ := imageToRun(pod, c); {
	case ref != c.Image:
		failure.Message += "; this is the image that ran before: if it has been deleted, `mainstay restart` takes " +
			"the one that has the tag now"
	case c.ImagePullPolicy == corev1.PullAlways && ip.hasImage(ctx, c.Image):
		failure.Message += reader.Text(wording.ImageIsLocal) // for those who build images on the node itself
	}
	ip.recorder.warning(pod, c.Name, "Failed", fmt.Sprintf("Failed to pull image %q: %s", c.Image, failure.Message))
	ip.recorder.warning(pod, c.Name, "Failed", "Error: "+reader.Reason(failure.Reason))
	return func(o *observedState) { recordFailure(o, &o.container(c.Name).Failure, failure, containerBackoff) }, err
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
	return syncFailure{Reason: reasonErrImagePull, Message: pullMessage(err)}
}

// pullMessage returns why a pull failed, in the engine's words.
func pullMessage(err error) string {
	if imageErr := new(runtime.ImageError); errors.As(err, &imageErr) {
		return imageErr.Err.Error()
	}
	return err.Error()
}
