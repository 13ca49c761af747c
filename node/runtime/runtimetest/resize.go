package runtimetest

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Resize implements runtime.Engine.
func (f *Fake) Resize(ctx context.Context, id string, spec *corev1.Container) error {
	if err := f.recordCall(ctx, newCall("Resize", f.find(id))); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if pod, c := f.lookup(id); c != nil {
		c.Drifted = false
		pod.setSize(c, spec)
		f.emitChange(c.uid)
	}
	return nil
}

// setSize records that a container instance has the image, cpu and memory of spec. The caller holds mu.
func (p *fakePod) setSize(c *fakeContainer, spec *corev1.Container) {
	c.SpecHash = runtime.ContainerHash(spec)
	c.Resources = spec.Resources.DeepCopy()
	p.pod = podspec.WithSizesOf(p.pod, &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{*spec}}})
	p.pod = podspec.WithImages(p.pod, podspec.Images{spec.Name: {Name: spec.Image, PullPolicy: spec.ImagePullPolicy}})
}
