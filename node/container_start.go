package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/agentfeature"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// startRequest holds the inputs for starting one instance of a container.
type startRequest struct {
	pod          *corev1.Pod
	container    *corev1.Container
	attempt      int
	image        string // image ID on the engine
	restarts     string // see runtime.ContainerConfig
	isFirstStart bool   // no container of the Pod has run before
	sandbox      runtime.Sandbox
	data         envData
	config       *nodeproto.ConfigResponse // last fetched ConfigMaps and Secrets, or nil
	previousEnv  []string                  // previous instance's env; nil if unknown or the spec changed
	retries      int                       // see runtime.ContainerConfig
}

// startContainer starts one instance of a container.
func (w *podWorker) startContainer(ctx context.Context, req startRequest) (effect, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, runtime.CallTimeout, runtime.ErrTimeout)
	defer cancel()
	mountErr := w.volumes.mountFiles(ctx, req)
	if mountErr != nil && req.isFirstStart {
		return w.handleStartError(ctx, req, mountErr)
	}
	options, err := dockeropts.ContainerOptionsOf(req.pod.Annotations, req.container.Name)
	err = cmp.Or(err, agentfeature.CheckOptions(req.pod.Annotations))
	if err != nil {
		return w.handleStartError(ctx, req, &runtime.ConfigError{Err: err})
	}
	env, config, err := w.containerEnv(ctx, req)
	if err != nil {
		if cause := cancellationCause(ctx, err); cause != nil {
			return nil, cause
		}
		w.recorder.Warning(req.pod, req.container.Name, "Failed", "Error: "+err.Error())
		return func(o *observedState) {
			o.Config = config
			failure := syncFailure{Reason: reasonConfigError, Message: err.Error()}
			recordFailure(o, &o.container(req.container.Name).Failure, failure, runtime.RetryBackoff)
		}, err
	}
	claims := ptr.Deref(config, nodeproto.ConfigResponse{}) // without any, the runtime reuses the Pod's volumes
	start := hookStart(req, claims)
	if err := w.hooks.beforeCreate(ctx, start); err != nil {
		return w.handleStartError(ctx, req, err)
	}
	if err := w.startLimiter.acquire(ctx, &w.startLimiter.containers); err != nil {
		return nil, err
	}
	defer w.startLimiter.release()
	for _, secret := range w.files.SecretsOf(req.pod) {
		w.recorder.Secrets.AddSecret(req.pod, secret)
	}
	if config == nil { // the environment may be that of an earlier instance
		w.recorder.Secrets.AddEnv(req.pod, req.container, env)
	}
	command, args := expandCommand(req.container, env)
	for name, value := range options.Labels {
		options.Labels[name] = runtime.Expand(value, lookupIn(env))
	}
	env, hidden := splitHidden(env, options.HiddenEnv)
	err = w.rt.StartContainer(ctx, req.sandbox, runtime.ContainerConfig{
		Pod:                 req.pod,
		Container:           req.container,
		Attempt:             req.attempt,
		ImageID:             req.image,
		Env:                 env,
		HiddenEnv:           hidden,
		Options:             options,
		Retries:             req.retries,
		Restarts:            req.restarts,
		Command:             command,
		Args:                args,
		Volumes:             claims.Volumes,
		SharedClaims:        claims.SharedClaims,
		MountServiceAccount: w.volumes.mountServiceAccount(ctx, req),
		Secrets: func(image string) runtime.PullSecrets {
			return w.images.pullSecrets(req.pod, image).fetch
		},
		BeforeStart: func() { w.hooks.beforeStart(ctx, start) },
		OnSaved:     func(folder string, saved []string) { w.reportSaved(req, folder, saved) },
	})
	if errors.Is(err, runtime.ErrNoFiles) && mountErr != nil {
		err = mountErr
	}
	if err != nil {
		return w.handleStartError(ctx, req, err)
	}
	w.hooks.afterStart(start)
	w.reportStarted(req)
	return func(o *observedState) {
		o.Config = config
		w.recordStarted(o, req)
	}, nil
}

// reportStarted records the Events of a start.
func (w *podWorker) reportStarted(req startRequest) {
	if req.restarts == "" {
		w.recorder.Normal(req.pod, req.container.Name, "Created", "Container created")
	}
	w.recorder.Normal(req.pod, req.container.Name, "Started", "Container started")
}

// reportSaved warns that files of Git have replaced what a container had written.
func (w *podWorker) reportSaved(req startRequest, folder string, saved []string) {
	const text = "Files of Git have replaced what was written in %s. It is saved there as %s"
	message := fmt.Sprintf(text, folder, display.Printable(display.FirstFew(saved)))
	w.recorder.Warning(req.pod, req.container.Name, "FilesReplaced", message)
}

// recordStarted records the container instance before a relist shows it, so that the next step need not wait for a
// relist.
func (w *podWorker) recordStarted(o *observedState, req startRequest) {
	state := o.container(req.container.Name)
	state.Failure = syncFailure{}
	if l := req.container.Lifecycle; l != nil && l.PostStart != nil {
		state.PostStartFor = req.attempt + 1
	}
	w.cache.expire(w.relister.requestNow())
	name := req.container.Name
	last := o.latest(name)
	switch {
	case last == nil || last.Attempt != req.attempt:
		start := runtime.Container{
			Name:     name,
			Attempt:  req.attempt,
			SpecHash: runtime.ContainerHash(req.container),
			Image:    req.container.Image,
			ImageID:  req.image,
			Retries:  req.retries,
			State:    runtime.Running,
			Created:  o.Now,
			Started:  o.Now,
		}
		o.Instances[name] = append(o.Instances[name], containerInstance{Container: start, ObservedAt: o.Now})
	case last.State == runtime.Created: // a relist ran between the instance's creation and its start
		last.State = runtime.Running
		last.Started = o.Now
		last.ID = "" // so that nothing is published before a relist shows it running
	}
}

// handleStartError records that the engine refused to start a container instance. If the instance exists, a relist will
// show it as exited.
func (w *podWorker) handleStartError(ctx context.Context, req startRequest, err error) (effect, error) {
	if cause := cancellationCause(ctx, err); cause != nil {
		return nil, cause
	}
	if wait, ok := errors.AsType[*runtime.WaitError](err); ok {
		return func(o *observedState) {
			w.recordWait(o, req.pod, &o.container(req.container.Name).Failure, wait)
			if errors.Is(err, runtime.ErrCreatedOnly) {
				w.cache.expire(w.relister.request()) // so that the status gets its ID
			}
		}, err
	}
	failure := syncFailure{Reason: reasonCreateError, Message: err.Error()}
	if configErr := new(runtime.ConfigError); errors.As(err, &configErr) {
		failure.Reason = reasonConfigError
	}
	if mountErr := new(runtime.MountError); errors.As(err, &mountErr) {
		failure = syncFailure{Reason: runtime.DefaultWaitingReason(req.pod), Message: mountErr.Error()}
		w.recorder.Warning(req.pod, "", "FailedMount", failure.Message)
	} else {
		w.recorder.Warning(req.pod, req.container.Name, "Failed", "Error: "+failure.Message)
	}
	return func(o *observedState) {
		state := o.container(req.container.Name)
		state.Image = pulledImage{} // the start may have failed because the image is gone
		if errors.Is(err, runtime.ErrImageGone) {
			state.Unrestartable = req.restarts
		}
		if last := o.latest(req.container.Name); last != nil && last.Attempt == req.attempt && last.failedStart() {
			state.Failure = syncFailure{} // a relist was faster, and the instance holds the error
			return
		}
		recordFailure(o, &state.Failure, failure, runtime.RetryBackoff)
	}, err
}

// recordWait records why a sandbox or a container waits. Only a new reason that needs a user gets an Event.
func (w *podWorker) recordWait(o *observedState, pod *corev1.Pod, current *syncFailure, wait *runtime.WaitError) {
	if needsOperator(wait.Reason) && current.Message != wait.Message {
		w.recorder.Warning(pod, "", wait.Reason, wait.Message)
	}
	failure := syncFailure{Reason: wait.Reason, Message: wait.Message, ServedByCompose: wait.ServedByCompose}
	recordFailure(o, current, failure, runtime.WaitBackoff)
}

// containerEnv resolves the container's environment. If no server is reachable, it uses the last known ConfigMaps and
// Secrets. If there are none, it reuses the environment of the previous instance. The result is not part of the
// container's spec, so a Service that is added later causes no restart.
func (w *podWorker) containerEnv(ctx context.Context, req startRequest) ([]string, *nodeproto.ConfigResponse, error) {
	config := req.config
	if needsConfig(req.container) || runtime.UsesClaim(req.pod, req.container) {
		got, err := w.fetchConfig(ctx)
		switch {
		case err == nil:
			config = &got
		case config == nil && req.previousEnv != nil:
			return req.previousEnv, nil, nil
		case config == nil:
			return nil, nil, explainConfigError(err)
		}
	}
	if !optionsOf(req.pod, req.container.Name).Plain {
		services, known := w.linkedServices(ctx, req.pod)
		if !known && req.previousEnv != nil {
			return req.previousEnv, config, nil
		}
		req.data.Services = services
	}
	req.data.setConfig(config)
	env, err := resolveEnv(req.container, req.data)
	return env, config, err
}

// expandCommand resolves the references in a container's command and args.
func expandCommand(c *corev1.Container, env []string) (command, args []string) {
	lookup := lookupIn(env)
	return expandAll(c.Command, lookup), expandAll(c.Args, lookup)
}

// lookupIn returns a function that finds values among NAME=value pairs.
func lookupIn(env []string) func(string) (string, bool) {
	values := make(map[string]string, len(env))
	for _, e := range env {
		if name, value, ok := strings.Cut(e, "="); ok {
			values[name] = value
		}
	}
	return func(name string) (string, bool) {
		v, ok := values[name]
		return v, ok
	}
}

// expandAll resolves the references in each text. nil stays nil.
func expandAll(texts []string, lookup func(string) (string, bool)) []string {
	if texts == nil {
		return nil
	}
	expanded := make([]string, len(texts))
	for i, text := range texts {
		expanded[i] = runtime.Expand(text, lookup)
	}
	return expanded
}

// explainConfigError returns why a container has no ConfigMaps and Secrets. If the server is waiting for an
// ExternalSecret, its message says everything.
func explainConfigError(err error) error {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if ok && status.Status().Code == http.StatusFailedDependency {
		return status
	}
	return fmt.Errorf("fetch ConfigMaps and Secrets: %w", err)
}
