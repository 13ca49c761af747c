package node

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/files"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// filesTimeout is how long the first container of a Pod waits for its ConfigMaps and Secrets before the Pod's
	// status reports the delay. Servers normally send them together with the Pod.
	filesTimeout = 5 * time.Second
	// filesRetryDelay is how long to wait before retrying a failed file update, for example when the disk is full.
	filesRetryDelay = 10 * time.Second
)

var errNoFilesYet = errors.New("no server has sent the ConfigMaps and Secrets of the Pod's volumes yet")

// podVolumes writes the files of one Pod's configMap, secret, downwardAPI and projected volumes. It is safe for
// concurrent use.
type podVolumes struct {
	*workerDeps
	updates sync.WaitGroup // in-progress updates of running containers' files

	mu      sync.Mutex // held while writing files, since an update can run concurrently with a step
	removed bool       // no more writes are allowed; guarded by mu
}

// mountFiles writes the files that a container needs. If the Pod has run before, the mounted files already exist. Its
// containers can then restart even if no server is reachable or a ConfigMap was deleted.
func (pv *podVolumes) mountFiles(ctx context.Context, s startRequest) error {
	pv.files.Tokens.Wait(ctx, s.pod.UID)
	if s.isFirstStart {
		ctx, cancel := context.WithTimeoutCause(ctx, filesTimeout, errNoFilesYet)
		defer cancel()
		if err := pv.files.Wait(ctx, s.pod.UID); err != nil {
			return &runtime.MountError{Volume: firstFileVolume(s.pod), Err: err}
		}
	}
	return errors.Join(pv.missingTokenError(s.pod), pv.writeFiles(ctx, s.pod, nil))
}

// writeFiles updates the files of all volumes whose content is known, except those in skip.
func (pv *podVolumes) writeFiles(ctx context.Context, pod *corev1.Pod, skip map[string]dockeropts.FileOptions) error {
	pv.mu.Lock()
	defer pv.mu.Unlock()
	if pv.removed {
		return nil
	}
	known := pv.files.HasSynced(pod.UID)
	hasTokens := pv.files.Tokens.Err(pod.UID) == nil
	data := envData{Pod: pod, Allocatable: maps.Clone(pv.allocatable)}
	resource := func(ref *corev1.ResourceFieldSelector) (string, error) {
		return data.resolveResourceFieldRef(&corev1.Container{}, ref)
	}
	var errs []error
	for _, v := range object.MountedVolumes(&pod.Spec) {
		if _, skipped := skip[v.Name]; skipped {
			continue
		}
		if !files.Supports(v) || !known && v.DownwardAPI == nil || !hasTokens && len(podspec.VolumeTokens(v)) > 0 {
			continue
		}
		content, err := pv.files.Project(pod, v, resource)
		if err == nil {
			err = pv.rt.WriteFiles(ctx, pod, v.Name, content)
		}
		if err != nil {
			errs = append(errs, &runtime.MountError{Volume: v.Name, Err: err})
		}
	}
	return errors.Join(errs...)
}

// stopWrites waits for any write in progress and blocks further writes.
func (pv *podVolumes) stopWrites() {
	pv.mu.Lock()
	defer pv.mu.Unlock()
	pv.removed = true
}

// firstFileVolume returns the name of the first volume that mountFiles writes.
func firstFileVolume(pod *corev1.Pod) string {
	for _, v := range object.MountedVolumes(&pod.Spec) {
		if files.Supports(v) {
			return v.Name
		}
	}
	return ""
}

// handleFilesChanged records that volume content may have changed. A container that was waiting for that content
// retries immediately.
func (w *podWorker) handleFilesChanged() {
	w.filesStale = true
	w.retryMounts()
}

// retryMounts ends the back-off of containers whose volumes could not be mounted.
func (w *podWorker) retryMounts() {
	for _, state := range w.observed.Containers {
		if state.Failure.Reason == runtime.DefaultWaitingReason(w.desired.Pod) {
			state.Failure = syncFailure{}
			w.retryAt = time.Time{}
		}
	}
}

// syncFiles updates the files of running containers. It does not wait for the current step, which may be slow.
func (w *podWorker) syncFiles(ctx context.Context) {
	if !w.filesStale || !w.observed.anyAlive() {
		return // the next container start writes the files
	}
	w.filesStale = false
	pod := w.desired.Pod
	w.volumes.updates.Go(func() {
		options, _ := dockeropts.PodOptionsOf(pod.Annotations) // a Pod with invalid options has no running container
		err := errors.Join(w.volumes.writeFiles(ctx, pod, options.Files), w.volumes.writeServiceAccount(ctx, pod))
		if err == nil || ctx.Err() != nil {
			return
		}
		w.recorder.Warning(pod, "", "FailedMount", err.Error())
		if backoff.Sleep(ctx, filesRetryDelay) {
			w.post(func(in *inbox) { in.filesChanged = true })
		}
	})
}

// filesChanged tells workers that the content of their Pods' volumes may have changed.
func (a *agent) filesChanged(pods []types.UID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, uid := range pods {
		if w := a.workers[uid]; w != nil {
			w.post(func(in *inbox) { in.filesChanged = true })
		}
	}
}
