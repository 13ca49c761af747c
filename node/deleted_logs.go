package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// How long saving a Pod's logs may delay its removal. An engine that is not overloaded needs milliseconds.
const (
	saveLogsTimeout       = 3 * time.Second
	saveFailedLogsTimeout = 15 * time.Second
)

// prepareLogSaving returns the function that saves the Pod's logs before its containers are removed. Like a step, the
// function captures copies of its inputs.
func (w *podWorker) prepareLogSaving() func(context.Context) {
	now, last := time.Now(), w.snapshot()
	pod := podlog.Describe(cmp.Or(w.beforeDeletion, last), now).Ended(last, now)
	var instances []runtime.Container
	for _, c := range pod.Containers {
		for _, inst := range slices.Backward(w.observed.Instances[c.Name]) {
			if inst.ID != "" && !inst.Lost && inst.State != runtime.Created {
				instances = append(instances, inst.Container)
			}
		}
	}
	timeout := saveLogsTimeout
	if pod.Failed {
		timeout = saveFailedLogsTimeout
	}
	return func(ctx context.Context) {
		if w.hasDiskPressure() {
			return
		}
		limited, cancel := context.WithTimeoutCause(ctx, timeout, errEngineUnresponsive)
		defer cancel()
		if err := w.deletedLogs.Save(limited, w.rt, pod, instances); err != nil && ctx.Err() == nil {
			w.log.Warn("cannot keep the logs of a deleted pod", "err", err)
		}
	}
}

// hasDiskPressure reports whether the node has the condition DiskPressure.
func (a *agent) hasDiskPressure() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.Pressure.pressureMessage(corev1.NodeDiskPressure, time.Now()) != ""
}

// serveDeletedPods lists the Pods whose logs are kept.
func (s logServer) serveDeletedPods(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(podlog.List{Pods: s.deleted.Pods()}) // it fails only if the client has gone
}

// readDeleted returns a log from the archive.
func (s logServer) readDeleted(req logRequest) (io.ReadCloser, error) {
	selection := logarchive.Selection{UID: types.UID(req.UID), Container: req.Container, Previous: req.Previous}
	log, err := s.deleted.Read(selection, req.Options)
	if !errors.Is(err, logarchive.ErrNotKept) {
		return log, err
	}
	which := "log"
	if req.Previous {
		which = "previous log"
	}
	notKept := apierrors.NewNotFound(corev1.Resource("pods"), req.Pod)
	notKept.ErrStatus.Message = fmt.Sprintf("pod %q was deleted, and its node has no %s of container %q",
		req.Pod, which, req.Container)
	return nil, notKept
}
