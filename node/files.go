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
	// filesRetry is the delay before a failed update of running containers' files is retried, such as on a full disk.
	filesRetry = 10 * time.Second
)

var errNoFilesYet = errors.New("no server has sent the ConfigMaps and Secrets of the Pod's volumes yet")

// podVolumes writes the files of one Pod's configMap, secret, downwardAPI and projected volumes. The zero value is
// ready.
type podVolumes struct {
	mu      sync.Mutex // held while writing files, since an update can run concurrently with a step
	removed bool       // no more writes are allowed; guarded by mu
}

// mountFiles writes the files that a container needs. If the Pod has run before, the mounted files already exist, so
// its containers can restart without a server or after a ConfigMap was deleted (P5).
func (w *worker) mountFiles(ctx context.Context, s start) (missing error) {
	w.files.Tokens.Wait(ctx, s.pod.UID)
	if s.first {
		ctx, cancel := context.WithTimeoutCause(ctx, filesTimeout, errNoFilesYet)
		defer cancel()
		if err := w.files.Wait(ctx, s.pod.UID); err != nil {
			return &runtime.MountError{Volume: firstOfFiles(s.pod), Err: err}
		}
	}
	return errors.Join(w.lackOfTokens(s.pod), w.writeFiles(ctx, s.pod))
}

// writeFiles updates the files of all volumes whose content is known.
func (w *worker) writeFiles(ctx context.Context, pod *corev1.Pod) error {
	w.volumes.mu.Lock()
	defer w.volumes.mu.Unlock()
	if w.volumes.removed {
		return nil
	}
	known := w.files.Known(pod.UID)
	hasTokens := w.files.Tokens.Lack(pod.UID) == nil
	data := envData{Pod: pod, Allocatable: maps.Clone(w.allocatable)}
	resource := func(ref *corev1.ResourceFieldSelector) (string, error) {
		return data.resource(&corev1.Container{}, ref)
	}
	var errs []error
	for _, v := range object.MountedVolumes(&pod.Spec) {
		if !files.Holds(v) || !known && v.DownwardAPI == nil || !hasTokens && len(object.VolumeTokens(v)) > 0 {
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

// takeFiles records that volume content may have changed. A container that was waiting for it retries at once.
func (w *worker) takeFiles() {
	w.stale = true
	for _, t := range w.known.Tracks {
		if t.Hold.Reason == notYetStarted(w.desired.Pod) {
			t.Hold = problem{}
			w.retry = time.Time{}
		}
	}
}

// syncFiles updates the files of running containers. It does not wait for the current step, which may be slow.
func (w *worker) syncFiles(ctx context.Context) {
	if !w.stale || !w.known.anyAlive() {
		return // the next start writes them
	}
	w.stale = false
	pod := w.desired.Pod
	w.probing.Go(func() {
		err := errors.Join(w.writeFiles(ctx, pod), w.writeAccount(ctx, pod))
		if err == nil || ctx.Err() != nil {
			return
		}
		w.recorder.warning(pod, "", "FailedMount", err.Error())
		if pause(ctx, filesRetry) {
			w.post(func(in *inbox) { in.files = true })
		}
	})
}

// unmountFiles waits for any write in progress and blocks further writes.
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
