package node

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// start holds the inputs for starting one attempt of a container.
type start struct {
	pod       *corev1.Pod
	container *corev1.Container
	attempt   int
	image     string // its ID on the engine
	first     bool   // no container of the Pod has run before
	sandbox   runtime.Sandbox
	data      envData
	config    *link.ConfigResponse // last known; nil for none
	env       []string             // the previous attempt's, if the spec is the same; nil if unknown
}

// start starts one attempt of a container.
func (w *worker) start(ctx context.Context, s start) (effect, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, engineTimeout, errEngineSilent)
	defer cancel()
	missing := w.mountFiles(ctx, s)
	if missing != nil && s.first {
		return w.notStarted(ctx, s, missing)
	}
	env, config, err := w.environment(ctx, s)
	if err != nil {
		if stopped := cancelled(ctx, err); stopped != nil {
			return nil, stopped
		}
		w.recorder.warning(s.pod, s.container.Name, "Failed", "Error: "+err.Error())
		return func(o *observed) {
			o.Config = config
			p := problem{Reason: reasonConfigError, Message: err.Error()}
			hold(o, &o.track(s.container.Name).Hold, p, firstRetry, maxRetry)
		}, err
	}
	if err := w.awaitUsers(s, volumesOf(config)); err != nil {
		return w.notStarted(ctx, s, err)
	}
	if err := w.slots.acquire(ctx, &w.slots.containers); err != nil {
		return nil, err
	}
	defer w.slots.release()
	command, args := commandOf(s.container, env)
	err = w.rt.StartContainer(ctx, s.sandbox, runtime.ContainerConfig{
		Pod:       s.pod,
		Container: s.container,
		Attempt:   s.attempt,
		ImageID:   s.image,
		Env:       env,
		Command:   command,
		Args:      args,
		Volumes:   volumesOf(config),
		Account:   w.mountAccount(ctx, s),
		Secrets:   func(image string) runtime.PullSecrets { return w.pullSecrets(s.pod, image).fetch },
	})
	if errors.Is(err, runtime.ErrNoFiles) && missing != nil {
		err = missing
	}
	if err != nil {
		return w.notStarted(ctx, s, err)
	}
	if usesClaim(s.pod, s.container) {
		nudge(w.mounted)
	}
	w.recorder.normal(s.pod, s.container.Name, "Created", "Container created")
	w.recorder.normal(s.pod, s.container.Name, "Started", "Container started")
	return func(o *observed) {
		o.Config = config
		w.started(o, s)
	}, nil
}

// started records the attempt before a look shows it, so that the next step need not wait for one.
func (w *worker) started(o *observed, s start) {
	t := o.track(s.container.Name)
	t.Hold = problem{}
	if l := s.container.Lifecycle; l != nil && l.PostStart != nil {
		t.Hook = s.attempt + 1
	}
	w.view.expire(w.looker.request())
	name := s.container.Name
	last := o.latest(name)
	switch {
	case last == nil || last.Attempt != s.attempt:
		begun := runtime.Container{
			Name:     name,
			Attempt:  s.attempt,
			SpecHash: runtime.ContainerHash(s.container),
			Image:    s.container.Image,
			ImageID:  s.image,
			State:    runtime.Running,
			Created:  o.Now,
			Started:  o.Now,
		}
		o.Attempts[name] = append(o.Attempts[name], attempt{Container: begun, Noticed: o.Now})
	case last.State == runtime.Created: // a look has shown it between its creation and its start
		last.State = runtime.Running
		last.Started = o.Now
		last.ID = "" // so that nothing is published before a look shows it running
	}
}

// notStarted records that the engine refused to start an attempt. If the attempt exists, a look will show it as ended.
func (w *worker) notStarted(ctx context.Context, s start, err error) (effect, error) {
	if stopped := cancelled(ctx, err); stopped != nil {
		return nil, stopped
	}
	p := problem{Reason: reasonCreateError, Message: err.Error()}
	if invalid := new(runtime.ConfigError); errors.As(err, &invalid) {
		p.Reason = reasonConfigError
	}
	if failed := new(runtime.MountError); errors.As(err, &failed) {
		p = problem{Reason: notYetStarted(s.pod), Message: failed.Error()}
		w.recorder.warning(s.pod, "", "FailedMount", p.Message)
	} else {
		w.recorder.warning(s.pod, s.container.Name, "Failed", "Error: "+p.Message)
	}
	return func(o *observed) {
		t := o.track(s.container.Name)
		t.Image = image{} // the image may be what is missing
		hold(o, &t.Hold, p, firstRetry, maxRetry)
	}, err
}

// environment resolves the attempt's environment. Without a server it uses the ConfigMaps and Secrets last known, or
// else the environment of the previous attempt. The result is not part of the container's spec, so a Service that is
// added later causes no restart.
func (w *worker) environment(ctx context.Context, s start) ([]string, *link.ConfigResponse, error) {
	config := s.config
	if needsConfig(s.container) || usesClaim(s.pod, s.container) {
		got, err := w.configOf(ctx)
		switch {
		case err == nil:
			config = &got
		case config == nil && s.env != nil:
			return s.env, nil, nil
		case config == nil:
			return nil, nil, fmt.Errorf("fetch ConfigMaps and Secrets: %w", err)
		}
	}
	services, known := w.services(ctx, s.pod)
	if !known && s.env != nil {
		return s.env, config, nil
	}
	s.data.Services = services
	s.data.take(config)
	env, err := environment(s.container, s.data)
	return env, config, err
}

// commandOf resolves the references in a container's command and args.
func commandOf(c *corev1.Container, env []string) (command, args []string) {
	values := make(map[string]string, len(env))
	for _, e := range env {
		for i := range len(e) {
			if e[i] == '=' {
				values[e[:i]] = e[i+1:]
				break
			}
		}
	}
	lookup := func(name string) (string, bool) {
		v, ok := values[name]
		return v, ok
	}
	return expandAll(c.Command, lookup), expandAll(c.Args, lookup)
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
