package node

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/files"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// filesTimeout is how long the first container of a Pod waits for its ConfigMaps and Secrets before its status says
	// so. Servers send them with the Pod itself.
	filesTimeout = 5 * time.Second
	// filesRetry is the pause before the files of running containers are written again after that has failed, for
	// example because a disk is full.
	filesRetry = 10 * time.Second
)

var errNoFilesYet = errors.New("no server has sent the ConfigMaps and Secrets of the Pod's volumes yet")

// podVolumes writes the files of one Pod's configMap, secret, downwardAPI and projected volumes. The zero value is
// ready.
type podVolumes struct {
	mu      sync.Mutex // held while files are written, since updates come while a step is under way
	removed bool       // nothing may be written any more; guarded by mu
}

// mountFiles writes the files that a container needs. If containers of the Pod have run before, what they mount exists
// already. So they start again without a server, and also if a ConfigMap is gone (P5).
func (w *worker) mountFiles(ctx context.Context, s start) (missing error) {
	if s.first {
		ctx, cancel := context.WithTimeoutCause(ctx, filesTimeout, errNoFilesYet)
		defer cancel()
		if err := w.files.Wait(ctx, s.pod.UID); err != nil {
			return &runtime.MountError{Volume: firstOfFiles(s.pod), Err: err}
		}
	}
	return w.writeFiles(ctx, s.pod)
}

// writeFiles brings the files of all volumes up to date, as far as servers have told what is in them.
func (w *worker) writeFiles(ctx context.Context, pod *corev1.Pod) error {
	w.volumes.mu.Lock()
	defer w.volumes.mu.Unlock()
	if w.volumes.removed {
		return nil
	}
	known := w.files.Known(pod.UID)
	data := envData{Pod: pod, Allocatable: maps.Clone(w.allocatable)}
	resource := func(ref *corev1.ResourceFieldSelector) (string, error) {
		return data.resource(&corev1.Container{}, ref)
	}
	var errs []error
	for _, v := range object.MountedVolumes(&pod.Spec) {
		if !files.Holds(v) || !known && v.DownwardAPI == nil {
			continue
		}
		content, err := w.files.Project(pod, v, resource)
		if err == nil {
			err = w.rt.WriteFiles(ctx, pod, v.Name, content)
		}
		if err != nil {
			errs = append(errs, &runtime.MountError{Volume: v.Name, Err: err})
		}
	}
	return errors.Join(errs...)
}

// firstOfFiles returns the name of the first volume that mountFiles writes.
func firstOfFiles(pod *corev1.Pod) string {
	for _, v := range object.MountedVolumes(&pod.Spec) {
		if files.Holds(v) {
			return v.Name
		}
	}
	return ""
}

// takeFiles notes that the content of volumes may have changed: a container that could not start without it tries again
// at once.
func (w *worker) takeFiles() {
	w.stale = true
	for _, t := range w.known.Tracks {
		if t.Hold.Reason == notYetStarted(w.desired.Pod) {
			t.Hold = problem{}
			w.retry = time.Time{}
		}
	}
}

// syncFiles updates the files of running containers. It does not wait for the step under way, which may take long.
func (w *worker) syncFiles(ctx context.Context) {
	if !w.stale || !w.known.anyAlive() {
		return // the next start writes them
	}
	w.stale = false
	pod := w.desired.Pod
	w.probing.Go(func() {
		err := w.writeFiles(ctx, pod)
		if err == nil || ctx.Err() != nil {
			return
		}
		w.recorder.warning(pod, "", "FailedMount", err.Error())
		if pause(ctx, filesRetry) {
			w.post(func(in *inbox) { in.files = true })
		}
	})
}

// unmountFiles waits until no file is being written, and forbids it from then on.
func (w *worker) unmountFiles() {
	w.volumes.mu.Lock()
	defer w.volumes.mu.Unlock()
	w.volumes.removed = true
}

// filesChanged tells workers that the content of their Pods' volumes may have changed.
func (a *agent) filesChanged(pods []types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, uid := range pods {
		if w := a.workers[uid]; w != nil {
			w.post(func(in *inbox) { in.files = true })
		}
	}
}
