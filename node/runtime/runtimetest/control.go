package runtimetest

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Behave sets the behaviour of containers that start from now on. By default, a tiny shell runs their command: `sleep
// N`, `exit N`, `echo X`, `true`, `false`, `trap …`, alone or in `sh -c "a; b"`. /nonexistent cannot be started. Any
// other command, or none, runs until it is stopped.
func (f *Fake) Behave(behave func(runtime.ContainerConfig) Behaviour) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.behave = behave
}

// WithHeadStart backdates the start of new containers that do not exit by themselves, and returns f. Tests in real time
// then need not wait for them to stay up.
func (f *Fake) WithHeadStart(d time.Duration) *Fake {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.headStart = d
	return f
}

// OnExec sets the outcome of commands in running containers. By default, the tiny shell that Behave describes runs
// them.
func (f *Fake) OnExec(onExec func(c runtime.Container, command []string) (exitCode int, output []byte, err error)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onExec = onExec
}

// Intercept sets a function that runs before each call takes effect. If the function returns an error, the call returns
// that error. While the function blocks, the call hangs.
func (f *Fake) Intercept(intercept func(ctx context.Context, c Call) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.intercept = intercept
}

// Calls returns all calls so far in order, including those that failed.
func (f *Fake) Calls() []Call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

// ForgetCalls empties the list of calls.
func (f *Fake) ForgetCalls() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = nil
}

// RemoveImage removes an image from the node.
func (f *Fake) RemoveImage(ref string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.images, ref)
	f.emit(runtime.Event{Images: true, IsRemoval: true})
}

// SetRegistry sets the error of pulls of an image. With nil they succeed.
func (f *Fake) SetRegistry(ref string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.registry[ref] = err
}

// SetTag pushes an image to the registry, under a tag and under its digest, which is also its ID.
func (f *Fake) SetTag(ref, digest string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range []string{ref, object.AtDigest(ref, digest)} {
		f.registry[name], f.tags[name] = nil, digest
	}
}

// SetPrivate makes pulls of an image fail unless they come with the Secret of that name.
func (f *Fake) SetPrivate(ref, secret string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.registry[ref] = nil
	f.private[ref] = secret
}

// SetDiskUse sets what DiskUse returns for a Pod.
func (f *Fake) SetDiskUse(uid types.UID, use runtime.DiskUse) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.diskUse[uid] = use
}

// DiskUse implements runtime.Engine.
func (f *Fake) DiskUse(ctx context.Context, p *corev1.Pod) (runtime.DiskUse, error) {
	if err := f.recordCall(ctx, Call{Method: "DiskUse", UID: p.UID}); err != nil {
		return runtime.DiskUse{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.diskUse[p.UID], nil
}

// WriteToVolumes changes a file in every volume.
func (f *Fake) WriteToVolumes() { f.WriteToMount("") }

// WriteToMount changes a file in the volumes that containers mount at a path.
func (f *Fake) WriteToMount(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lastWrites == nil {
		f.lastWrites = map[string]time.Time{}
	}
	f.lastWrites[path] = time.Now()
}

// HasWritten implements runtime.Engine.
func (f *Fake) HasWritten(_ context.Context, _ types.UID, _ string, since time.Time, skipped []string) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for path, at := range f.lastWrites {
		if !at.Before(since) && !slices.Contains(skipped, path) {
			return true, nil
		}
	}
	return false, nil
}

// Kill terminates a container as if its process had exited with exitCode. Use 137 for SIGKILL.
func (f *Fake) Kill(id string, exitCode int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, c := f.lookup(id); c != nil {
		f.terminate(c, exitCode)
	}
}

// KillUnnoticed ends a container's process, but the engine lists it as running until Kill.
func (f *Fake) KillUnnoticed(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, c := f.lookup(id); c != nil {
		c.isProcessGone = true
	}
}

// HasExited implements runtime.Engine.
func (f *Fake) HasExited(listed runtime.Container) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, c := f.lookup(listed.ID)
	return c != nil && c.isProcessGone
}

// Pause freezes a container, as `docker pause` does.
func (f *Fake) Pause(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, c := f.lookup(id); c != nil && c.State == runtime.Running {
		c.State = runtime.Paused
		f.emitChange(c.uid)
	}
}

// ChangeLimits changes a container's limits, as `docker update` does.
func (f *Fake) ChangeLimits(id string) { f.setDrifted(id, true) }

// Remove kills a container and removes it without a trace, as `docker rm -f` does.
func (f *Fake) Remove(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pod, c := f.lookup(id)
	if c == nil {
		return
	}
	f.terminate(c, exitKilled)
	f.removeContainer(pod, c)
}

// KillSandbox stops a Pod's sandbox. Its containers keep running.
func (f *Fake) KillSandbox(uid types.UID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if pod := f.pods[uid]; pod != nil && pod.sandbox.Running {
		pod.stopSandbox()
		f.emitChange(uid)
	}
}

// RemoveSandbox kills and removes a Pod's sandbox, as `docker rm -f` does. Its containers keep running.
func (f *Fake) RemoveSandbox(uid types.UID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pod := f.pods[uid]
	if pod == nil {
		return
	}
	f.releaseIP(pod.sandbox)
	pod.sandbox = runtime.Sandbox{}
	f.forgetIfEmpty(uid)
	f.emitChange(uid)
}

// Reboot stops everything that is running, without events: a host that loses power sends none.
func (f *Fake) Reboot() {
	f.mu.Lock()
	defer f.mu.Unlock()
	listeners := f.listeners
	f.listeners = map[*listener]bool{}
	for _, pod := range f.pods {
		pod.stopSandbox()
		for _, c := range pod.containers {
			f.terminate(c, exitKilled)
		}
	}
	f.listeners = listeners
}

// BreakEvents ends every running Events sequence with err, as a restart of the engine does.
func (f *Fake) BreakEvents(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for l := range f.listeners {
		l.fail(err)
	}
}

// emitChange emits an event about a Pod. The caller holds mu.
func (f *Fake) emitChange(uid types.UID) { f.emit(runtime.Event{UID: uid}) }

// emit sends an event to every listener. The caller holds mu.
func (f *Fake) emit(e runtime.Event) {
	for l := range f.listeners {
		l.add(e)
	}
}

// LeaveFiles adds a Pod that has only files left, as if an agent had died while removing it.
func (f *Fake) LeaveFiles(uid types.UID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pods[uid] = &fakePod{pod: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: uid}}}
}
