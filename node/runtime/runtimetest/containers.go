package runtimetest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Exit codes, the same as Docker's.
const (
	exitKilled     = 128 + 9 // by SIGKILL
	exitNotStarted = 128     // the engine could not start the container
)

// EnsureSandbox implements runtime.Engine.
func (f *Fake) EnsureSandbox(ctx context.Context, p *corev1.Pod) (runtime.Sandbox, error) {
	if err := f.recordCall(ctx, Call{Method: "EnsureSandbox", UID: p.UID}); err != nil {
		return runtime.Sandbox{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.network.PodCIDR.IsValid() {
		err := fmt.Errorf("sandbox of pod %s/%s: %w", p.Namespace, p.Name, runtime.ErrNotConfigured)
		return runtime.Sandbox{}, err
	}
	pod := f.pods[p.UID]
	if pod == nil {
		pod = &fakePod{}
		f.pods[p.UID] = pod
		f.spares = slices.DeleteFunc(f.spares, func(uid types.UID) bool { return uid == p.UID })
	}
	if f.usable(pod) {
		return pod.sandbox, nil
	}
	for _, c := range pod.containers {
		f.terminate(c, exitKilled)
	}
	f.releaseIP(pod.sandbox)
	ip, err := f.allocateIP(p)
	if err != nil {
		return runtime.Sandbox{}, err
	}
	id := pod.sandbox.ID
	if id == "" || !dockeropts.RestartsInPlace(p) {
		id = f.newID("sandbox")
	}
	pod.pod = withoutStatus(p)
	pod.sandbox = runtime.Sandbox{
		UID:     p.UID,
		ID:      id,
		Running: true,
		Held:    true,
		IP:      ip,
		Created: time.Now(),
	}
	f.emitChange(p.UID)
	return pod.sandbox, nil
}

// DisconnectSandbox implements runtime.Engine.
func (f *Fake) DisconnectSandbox(ctx context.Context, s runtime.Sandbox) error {
	if err := f.recordCall(ctx, Call{Method: "DisconnectSandbox", UID: s.UID}); err != nil {
		return err
	}
	f.KillSandbox(s.UID)
	return nil
}

// EndSandbox implements runtime.Engine.
func (f *Fake) EndSandbox(ctx context.Context, uid types.UID) error {
	if err := f.recordCall(ctx, Call{Method: "EndSandbox", UID: uid}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if pod := f.pods[uid]; pod != nil && pod.sandbox.Held {
		f.releaseIP(pod.sandbox)
		pod.stopSandbox()
		pod.claims = nil
		f.emitChange(uid)
	}
	return nil
}

// stopSandbox stops a Pod's sandbox. The caller holds mu.
func (p *fakePod) stopSandbox() {
	p.sandbox.Running = false
	p.sandbox.Held = false
}

// usable reports whether a Pod's sandbox is running, with an address in the current Pod range.
func (f *Fake) usable(p *fakePod) bool {
	ip := p.sandbox.IP
	return p.sandbox.Running && (ip == hostIP || !f.network.PodCIDR.IsValid() || f.network.PodCIDR.Contains(ip))
}

// withoutStatus returns a copy of a Pod without the fields that a runtime does not store in labels.
func withoutStatus(p *corev1.Pod) *corev1.Pod {
	p = p.DeepCopy()
	p.Status = corev1.PodStatus{}
	p.ResourceVersion = ""
	p.ManagedFields = nil
	return p
}

// allocateIP takes a free address for a Pod.
func (f *Fake) allocateIP(p *corev1.Pod) (netip.Addr, error) {
	if p.Spec.HostNetwork {
		return hostIP, nil
	}
	for ip := f.network.PodCIDR.Masked().Addr().Next().Next(); f.network.PodCIDR.Contains(ip); ip = ip.Next() {
		if _, isUsed := f.usedIPs[ip]; !isUsed {
			f.usedIPs[ip] = p.UID
			return ip, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("no free address in %s", f.network.PodCIDR)
}

// releaseIP frees a sandbox's address, unless another Pod has got it since.
func (f *Fake) releaseIP(s runtime.Sandbox) {
	if f.usedIPs[s.IP] == s.UID {
		delete(f.usedIPs, s.IP)
	}
}

func (f *Fake) newID(kind string) string {
	f.nextID++
	return kind + "-" + strconv.Itoa(f.nextID)
}

// StartContainer implements runtime.Engine.
func (f *Fake) StartContainer(ctx context.Context, s runtime.Sandbox, cfg runtime.ContainerConfig) error {
	call := Call{Method: "StartContainer", UID: cfg.Pod.UID, Container: cfg.Container.Name}
	if err := f.recordCall(ctx, call); err != nil {
		return err
	}
	endStart, err := f.freezes.BeginStart(ctx, cfg.Pod)
	if err != nil {
		return err
	}
	defer endStart()
	f.mu.Lock()
	defer f.mu.Unlock()
	pod := f.pods[cfg.Pod.UID]
	if pod == nil || pod.sandbox.ID != s.ID || !pod.sandbox.Running {
		return fmt.Errorf("start container %s of pod %s/%s: sandbox %s is not running",
			cfg.Container.Name, cfg.Pod.Namespace, cfg.Pod.Name, s.ID)
	}
	for _, c := range pod.containers {
		switch {
		case c.Name != cfg.Container.Name || c.Attempt != cfg.Attempt:
		case cfg.Options.CreateOnly:
			return runtime.ErrCreatedOnly
		default:
			return nil
		}
	}
	if err := f.mount(pod, cfg); err != nil {
		return err
	}
	if err := f.checkFilesWritten(cfg); err != nil {
		return err
	}
	c := &fakeContainer{
		uid:       cfg.Pod.UID,
		sandbox:   s.ID,
		behaviour: f.behave(cfg),
		done:      make(chan struct{}),
		Container: runtime.Container{
			ID:       f.newID("container"),
			Name:     cfg.Container.Name,
			Attempt:  cfg.Attempt,
			SpecHash: runtime.ContainerHash(cfg.Container),
			Image:    cfg.Container.Image,
			ImageID:  cfg.ImageID,
			Digest:   f.tags[object.AtDigest(cfg.Container.Image, cfg.ImageID)],
			Env:      slices.Clone(cfg.Env),
			Created:  time.Now(),

			HiddenEnv: slices.Clone(cfg.HiddenEnv),
			Retries:   cfg.Retries,
		},
	}
	if cfg.Options.HealthCheck != nil && cfg.Container.ReadinessProbe == nil {
		c.HealthCheck = c.behaviour.HealthCheck
	}
	if c.behaviour.HasVolume {
		c.VolumePaths = []string{VolumePath}
	}
	isRestarted := func(old *fakeContainer) bool { return old.ID == cfg.Restarts && old.sandbox == s.ID }
	if i := slices.IndexFunc(pod.containers, isRestarted); i >= 0 {
		c.ID, c.Env = cfg.Restarts, pod.containers[i].Env
		c.Restarted, c.Alias = true, pod.containers[i].Alias
		pod.containers = slices.Delete(pod.containers, i, i+1)
	}
	pod.setSize(c, cfg.Container)
	pod.containers = append(pod.containers, c)
	f.emitChange(c.uid)
	if cfg.Options.CreateOnly {
		c.State = runtime.Created
		return runtime.ErrCreatedOnly
	}
	return f.start(c)
}

// start runs a newly created container instance. The caller holds mu.
func (f *Fake) start(c *fakeContainer) error {
	if err := c.behaviour.StartErr; err != nil {
		c.State = runtime.Exited
		c.ExitCode = exitNotStarted
		c.Message = err.Error()
		close(c.done)
		return fmt.Errorf("start container %s: %w", c.Name, err)
	}
	c.State = runtime.Running
	c.Started = time.Now().Add(-f.headStart)
	if c.behaviour.Exits {
		c.Started = time.Now()
		c.exit = time.AfterFunc(c.behaviour.RunFor, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			if c.running() {
				c.OOMKilled, c.Message = c.behaviour.OOMKilled, c.behaviour.Message
				f.terminate(c, c.behaviour.ExitCode)
			}
		})
	}
	return nil
}

func (c *fakeContainer) running() bool {
	return c.State == runtime.Running || c.State == runtime.Paused
}

// terminate marks a running container as exited. The caller holds mu.
func (f *Fake) terminate(c *fakeContainer, code int) {
	if !c.running() {
		return
	}
	if c.exit != nil {
		c.exit.Stop()
	}
	c.State = runtime.Exited
	c.ExitCode = code
	c.Finished = time.Now()
	close(c.done)
	f.emit(runtime.Event{UID: c.uid, Exited: c.ID})
}

// lookup returns the container and its Pod. The caller holds mu.
func (f *Fake) lookup(id string) (*fakePod, *fakeContainer) {
	for _, pod := range f.pods {
		for _, c := range pod.containers {
			if c.ID == id {
				return pod, c
			}
		}
	}
	return nil, nil
}

// find returns a copy of a container, nil if there is none.
func (f *Fake) find(id string) *fakeContainer {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, c := f.lookup(id)
	if c == nil {
		return nil
	}
	snapshot := *c
	return &snapshot
}

// newCall returns the record of a call about c, which may be nil.
func newCall(method string, c *fakeContainer) Call {
	if c == nil {
		return Call{Method: method}
	}
	return Call{Method: method, UID: c.uid, Container: c.Name}
}

// StopContainer implements runtime.Engine. A paused container is killed after grace, as it cannot see the signal.
func (f *Fake) StopContainer(ctx context.Context, id string, grace time.Duration) error {
	c := f.find(id)
	if err := f.recordCall(ctx, newCall("StopContainer", c)); err != nil {
		return err
	}
	if c == nil || !c.running() {
		return nil
	}
	if err := f.freezes.AwaitThaw(ctx, id); err != nil {
		return err
	}
	f.markSignaled(id)
	code := c.behaviour.ExitCode
	if c.behaviour.IgnoresTerm || c.State == runtime.Paused {
		select {
		case <-time.After(grace):
		case <-c.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		code = exitKilled
	}
	f.Kill(id, code)
	return nil
}

func (f *Fake) markSignaled(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, c := f.lookup(id); c != nil {
		c.Signaled = true
	}
}

// UnpauseContainer implements runtime.Engine.
func (f *Fake) UnpauseContainer(ctx context.Context, id string) error {
	if err := f.recordCall(ctx, newCall("UnpauseContainer", f.find(id))); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, c := f.lookup(id); c != nil && c.State == runtime.Paused {
		c.State = runtime.Running
		f.emitChange(c.uid)
	}
	return nil
}

// RestoreLimits implements runtime.Engine.
func (f *Fake) RestoreLimits(ctx context.Context, id string, _ *corev1.Container) error {
	if err := f.recordCall(ctx, newCall("RestoreLimits", f.find(id))); err != nil {
		return err
	}
	f.setDrifted(id, false)
	return nil
}

func (f *Fake) setDrifted(id string, drifted bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, c := f.lookup(id); c != nil && c.Drifted != drifted {
		c.Drifted = drifted
		f.emitChange(c.uid)
	}
}

// RemoveContainer implements runtime.Engine.
func (f *Fake) RemoveContainer(ctx context.Context, id string) error {
	if err := f.recordCall(ctx, newCall("RemoveContainer", f.find(id))); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	pod, c := f.lookup(id)
	if c == nil {
		return nil
	}
	if c.running() {
		return errors.New("remove container " + id + ": it is running")
	}
	f.removeContainer(pod, c)
	return nil
}

// removeContainer removes a container. The caller holds mu.
func (f *Fake) removeContainer(pod *fakePod, c *fakeContainer) {
	pod.containers = slices.DeleteFunc(pod.containers, func(other *fakeContainer) bool { return other == c })
	f.forgetIfEmpty(c.uid)
	f.emitChange(c.uid)
}

// forgetIfEmpty drops a Pod that has no containers and no sandbox, since a runtime knows Pods only from their labels.
// The caller holds mu.
func (f *Fake) forgetIfEmpty(uid types.UID) {
	if pod := f.pods[uid]; pod != nil && pod.sandbox.ID == "" && len(pod.containers) == 0 {
		delete(f.pods, uid)
	}
}

// ReleasePod implements runtime.Engine.
func (f *Fake) ReleasePod(ctx context.Context, uid types.UID) error {
	if err := f.recordCall(ctx, Call{Method: "ReleasePod", UID: uid}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if pod := f.pods[uid]; pod != nil {
		for _, c := range pod.containers {
			f.terminate(c, exitKilled)
		}
		pod.containers = nil
		f.emitChange(uid)
	}
	return nil
}

// RemovePod implements runtime.Engine.
func (f *Fake) RemovePod(ctx context.Context, uid types.UID) error {
	if err := f.recordCall(ctx, Call{Method: "RemovePod", UID: uid}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.files, uid)
	pod := f.pods[uid]
	if pod == nil {
		return nil
	}
	for _, c := range pod.containers {
		f.terminate(c, exitKilled)
	}
	f.releaseIP(pod.sandbox)
	delete(f.pods, uid)
	f.emitChange(uid)
	return nil
}

// PrepareSandbox implements runtime.Engine.
func (f *Fake) PrepareSandbox(_ context.Context, p *corev1.Pod) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pods[p.UID] == nil && !slices.Contains(f.spares, p.UID) {
		f.spares = append(f.spares, p.UID)
	}
	return nil
}

// RemoveSpareSandboxes implements runtime.Engine.
func (f *Fake) RemoveSpareSandboxes(_ context.Context, keep []types.UID) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.spares = slices.DeleteFunc(f.spares, func(uid types.UID) bool { return !slices.Contains(keep, uid) })
	return nil
}

// SpareSandboxes lists the Pods whose sandboxes were prepared, and have been neither used nor removed.
func (f *Fake) SpareSandboxes() []types.UID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.spares)
}
