package node

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// hooks calls those of all features. Package hook describes them.
type hooks []hook.Feature

func (all hooks) register(ctx context.Context, r *nodeproto.Registration) {
	for i := range all {
		if call := all[i].Register; call != nil {
			call(ctx, r)
		}
	}
}

func (all hooks) request(req *nodeproto.PodsRequest) {
	for i := range all {
		if call := all[i].Request; call != nil {
			call(req)
		}
	}
}

func (all hooks) response(resp *nodeproto.PodsResponse) {
	for i := range all {
		if call := all[i].Response; call != nil {
			call(resp)
		}
	}
}

func (all hooks) relisted(number uint64, pods []runtime.Pod) {
	for i := range all {
		if call := all[i].Relisted; call != nil {
			call(number, pods)
		}
	}
}

// imagesChanged takes an event about images, or one after which anything may have changed.
func (all hooks) imagesChanged(e runtime.Event) {
	mayBeRemoval := e.IsRemoval || !e.Images
	for i := range all {
		if call := all[i].ImagesChanged; call != nil {
			call()
		}
		if call := all[i].ImagesRemoved; call != nil && mayBeRemoval {
			call()
		}
	}
}

func (all hooks) measured(available runtime.Availability) {
	for i := range all {
		if call := all[i].Measured; call != nil {
			call(available)
		}
	}
}

func (all hooks) refresh(ctx context.Context) {
	for i := range all {
		if call := all[i].Refresh; call != nil {
			call(ctx)
		}
	}
}

func (all hooks) nodeStatus(s *corev1.NodeStatus) {
	for i := range all {
		if call := all[i].NodeStatus; call != nil {
			call(s)
		}
	}
}

func (all hooks) beforeSandbox(ctx context.Context, pod *corev1.Pod) {
	for i := range all {
		if call := all[i].BeforeSandbox; call != nil {
			call(ctx, pod)
		}
	}
}

func (all hooks) beforeStart(ctx context.Context, s *hook.Start) {
	for i := range all {
		if call := all[i].BeforeStart; call != nil {
			call(ctx, s)
		}
	}
}

func (all hooks) afterStart(s *hook.Start) {
	for i := range all {
		if call := all[i].AfterStart; call != nil {
			call(s)
		}
	}
}

func (all hooks) beforeRemoval(ctx context.Context, r *hook.Removal) {
	for i := range all {
		if call := all[i].BeforeRemoval; call != nil {
			call(ctx, r)
		}
	}
}

func (all hooks) mustVacate(pod *corev1.Pod) bool {
	return slices.ContainsFunc(all, func(f hook.Feature) bool { return f.MustVacate != nil && f.MustVacate(pod) })
}

// admit returns the first objection to a Pod.
func (all hooks) admit(pod *corev1.Pod) (reason, message string) {
	for i := range all {
		if call := all[i].Admit; call != nil && message == "" {
			reason, message = call(pod)
		}
	}
	return reason, message
}

// beforeCreate stops at the first error.
func (all hooks) beforeCreate(ctx context.Context, s *hook.Start) (err error) {
	for i := range all {
		if call := all[i].BeforeCreate; call != nil && err == nil {
			err = call(ctx, s)
		}
	}
	return err
}

// sourceOf returns nil for an image that the runtime must pull.
func (all hooks) sourceOf(image string) hook.ImageSource {
	for i := range all {
		if source := all[i].Images; source != nil && source.Provides(image) {
			return source
		}
	}
	return nil
}
