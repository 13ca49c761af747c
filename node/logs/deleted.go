package logs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// How long saving a Pod's logs may delay its removal. An engine that is not overloaded needs milliseconds.
const (
	saveLogsTimeout       = 3 * time.Second
	saveFailedLogsTimeout = 15 * time.Second
)

// Keeper moves the logs of deleted Pods into an archive.
type Keeper struct {
	Node            *hook.Node
	Runtime         runtime.LogReader
	Archive         *logarchive.Archive // if nil, no logs are kept
	HasDiskPressure func() bool
}

// Feature attaches the Keeper to its agent.
func (k Keeper) Feature() hook.Feature {
	return hook.Feature{
		Tasks: []hook.Task{k.Archive.Run},
		Steps: hook.Steps{
			BeforeCreate: func(_ context.Context, s *hook.Start) error {
				k.Archive.Remove(s.Pod.UID) // restoring a backup brings deleted Pods back
				return nil
			},
			BeforeRemoval: k.save,
		},
	}
}

func (k Keeper) save(ctx context.Context, r *hook.Removal) {
	if k.HasDiskPressure() {
		return
	}
	now := time.Now()
	pod := podlog.Describe(cmp.Or(r.BeforeDeletion, r.Pod), now).Ended(r.Pod, now)
	var instances []runtime.Container
	for _, c := range pod.Containers {
		instances = append(instances, r.Instances[c.Name]...)
	}
	timeout := saveLogsTimeout
	if pod.Failed {
		timeout = saveFailedLogsTimeout
	}
	limited, cancel := context.WithTimeoutCause(ctx, timeout, runtime.ErrTimeout)
	defer cancel()
	if err := k.Archive.Save(limited, k.Runtime, pod, instances); err != nil && ctx.Err() == nil {
		k.Node.LogFor(r.Pod).Warn("cannot keep the logs of a deleted pod", "err", err)
	}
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
