package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// pullTimeout is longer than any pull takes. The runtime ends pulls that stall.
	pullTimeout = 6 * time.Hour
	// pullNoticed is how long EnsureImage may take before a Pulling Event is recorded.
	pullNoticed = time.Second
)

// pull makes the image of a container's next attempt present.
func (w *worker) pull(ctx context.Context, pod *corev1.Pod, c *corev1.Container, n int) (effect, error) {
	tooLong := fmt.Errorf("pulling image %q took longer than %s", c.Image, pullTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, pullTimeout, tooLong)
	defer cancel()
	begun := time.Now()
	noticed := time.AfterFunc(pullNoticed, func() {
		w.recorder.normal(pod, c.Name, "Pulling", fmt.Sprintf("Pulling image %q", c.Image))
	})
	secrets := w.pullSecrets(pod, c.Image)
	id, err := w.rt.EnsureImage(ctx, c.Image, c.ImagePullPolicy, secrets.fetch)
	present := noticed.Stop() && c.ImagePullPolicy != corev1.PullAlways
	if err != nil && secrets.failed && n > 0 {
		if here, missing := w.rt.EnsureImage(ctx, c.Image, corev1.PullNever, nil); missing == nil {
			id = here
			err = nil
			present = true // P5: without a server, a container that ran before must still restart
		}
	}
	if err != nil {
		return w.notPulled(ctx, pod, c, err)
	}
	message := fmt.Sprintf("Container image %q is present on machine", c.Image)
	if !present {
		message = fmt.Sprintf("Successfully pulled image %q in %s", c.Image, time.Since(begun).Round(time.Millisecond))
	}
	w.recorder.normal(pod, c.Name, "Pulled", message)
	return func(o *observed) {
		t := o.track(c.Name)
		t.Image = image{Ref: c.Image, ID: id, Attempt: n}
		if pulling(t.Hold.Reason) {
			t.Hold = problem{}
		}
	}, nil
}

// notPulled records that a pull has failed with err.
func (w *worker) notPulled(ctx context.Context, pod *corev1.Pod, c *corev1.Container, err error) (effect, error) {
	if stopped := cancelled(ctx, err); stopped != nil {
		return nil, stopped
	}
	p := pullProblem(c, err)
	if c.ImagePullPolicy == corev1.PullAlways && w.has(ctx, c.Image) {
		p.Message += presentAnyway
	}
	w.recorder.warning(pod, c.Name, "Failed", fmt.Sprintf("Failed to pull image %q: %s", c.Image, p.Message))
	w.recorder.warning(pod, c.Name, "Failed", "Error: "+p.Reason)
	return func(o *observed) { hold(o, &o.track(c.Name).Hold, p, firstBackoff, maxBackoff) }, err
}

// presentAnyway is a hint for people who build images on the node itself. For an image without a tag, or with the tag
// latest, Kubernetes' default policy is Always.
const presentAnyway = "; the node has an image of this name, and runs it with imagePullPolicy: IfNotPresent"

// has reports whether the engine has an image.
func (w *worker) has(ctx context.Context, ref string) bool {
	_, err := w.rt.EnsureImage(ctx, ref, corev1.PullNever, nil)
	return err == nil
}

// pulling reports whether a problem's reason is about pulling an image.
func pulling(reason string) bool {
	return reason == reasonErrImagePull || reason == reasonImageNeverPull
}

func pullProblem(c *corev1.Container, err error) problem {
	if errors.Is(err, runtime.ErrImageNeverPull) {
		message := fmt.Sprintf("Container image %q is not present with pull policy of Never", c.Image)
		return problem{Reason: reasonImageNeverPull, Message: message}
	}
	return problem{Reason: reasonErrImagePull, Message: pullMessage(err)}
}

// pullMessage returns why a pull failed, in the engine's words.
func pullMessage(err error) string {
	if failed := new(runtime.ImageError); errors.As(err, &failed) {
		return failed.Err.Error()
	}
	return err.Error()
}
