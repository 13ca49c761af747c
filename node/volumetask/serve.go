package volumetask

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/treesync"
)

// A request for a pass upgrades its connection to syncProtocol. The response is 204 if the volume was never created.
const (
	syncProtocol = "mainstay-treesync"
	// stepHeader, in the request, is the task's step as the destination knows it.
	stepHeader = "Mainstay-Step"
	// consistencyHeader, in the response, is the object.Consistency of the files, if they cannot change.
	consistencyHeader = "Mainstay-Consistency"
	// stopHeader, in the response, is the ID of the podStop that is in effect. The status is 425 while Pods stop.
	stopHeader = "Mainstay-Stop"
)

// ServeHTTP serves one pass over the volume of a Move or a Clone, and only to the node that the task copies it to.
func (r *Runner) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	peer := pki.PeerNode(req.TLS)
	if peer == "" {
		http.Error(w, "access is restricted to "+pki.GroupNodes, http.StatusForbidden)
		return
	}
	uid := types.UID(strings.TrimPrefix(req.URL.Path, nodeproto.PathTransfers))
	job, gone, err := r.sourceJob(req.Context(), uid)
	switch {
	case errors.Is(err, errNotSource), err == nil && !job.copiesTo(peer):
		http.Error(w, fmt.Sprintf("no task %q copies a volume from here to node %s", uid, peer), http.StatusForbidden)
	case err != nil:
		http.Error(w, "fetch the task: "+err.Error(), http.StatusServiceUnavailable)
	case req.Header.Get("Upgrade") != syncProtocol || req.ProtoMajor != 1:
		http.Error(w, "the request must upgrade HTTP/1.1 to "+syncProtocol, http.StatusUpgradeRequired)
	default:
		ctx, cancel := context.WithCancelCause(req.Context())
		defer cancel(nil)
		go func() {
			select {
			case <-gone:
				cancel(errTaskGone)
			case <-ctx.Done():
			}
		}()
		job.servePass(ctx, w, object.TaskStep(req.Header.Get(stepHeader)))
	}
}

func (j *Job) copiesTo(node string) bool {
	spec := &j.Task.Spec
	isCopy := spec.Type == object.TaskMove || spec.Type == object.TaskClone
	return isCopy && spec.Node == node && spec.NewVolume != nil
}

func (j *Job) servePass(ctx context.Context, w http.ResponseWriter, step object.TaskStep) {
	source, err := j.openSource(ctx, step)
	switch {
	case j.wasNeverCreated(err):
		w.WriteHeader(http.StatusNoContent)
		return
	case errors.Is(err, errPodsStopping):
		w.WriteHeader(http.StatusTooEarly)
		return
	case err != nil:
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	defer source.release()
	conn, err := upgradeConn(w, source.sourceState)
	if err == nil {
		err = treesync.Send(ctx, conn, source.dir)
	}
	if err != nil {
		j.Log.Debug("a pass over a volume has failed", "err", err) // the destination reports it
	}
}

// upgradeConn takes over the connection before it responds. Until then, the HTTP server may read the peer's first byte.
func upgradeConn(w http.ResponseWriter, state sourceState) (net.Conn, error) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	const response = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n" +
		consistencyHeader + ": %s\r\n" + stopHeader + ": %s\r\n\r\n"
	if _, err := fmt.Fprintf(conn, response, syncProtocol, state.consistency, state.stop); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// wasNeverCreated reports whether an error of openSource only means that no Pod has used the volume yet.
func (j *Job) wasNeverCreated(err error) bool {
	if !errors.Is(err, runtime.ErrNoData) {
		return false
	}
	csi := j.Volume.Spec.CSI
	return csi != nil && csi.Driver == provision.LocalVolumes &&
		j.Volume.Annotations[provision.ProvisionedAnnotation] == ""
}

// sourceFiles are the files that a pass reads.
type sourceFiles struct {
	dir     string
	release func()
	sourceState
}

// sourceState says what keeps the files of a pass from changing.
type sourceState struct {
	consistency object.Consistency // "" if they may change
	stop        string             // as in stopHeader
}

// openSource opens the task's volume for a destination that is in a step.
func (j *Job) openSource(ctx context.Context, step object.TaskStep) (source sourceFiles, err error) {
	spec := &j.Task.Spec
	switch {
	case j.Volume == nil || j.Volume.Name != spec.Volume:
		return source, fmt.Errorf("volume %s no longer exists", spec.Volume)
	case spec.Type == object.TaskClone:
		source.dir, source.release, err = j.Runtime.SnapshotVolume(ctx, j.Volume)
		if !errors.Is(err, runtime.ErrNoSnapshots) {
			source.consistency = object.ConsistencyPointInTime
			return source, err
		}
	case step == object.StepFinish && spec.Step != object.StepFinish:
		return source, fmt.Errorf("the task is in step %s, so Pods may still use the volume", spec.Step)
	case step == object.StepFinish:
		j.awaitRelease(ctx)
		if err := j.Runtime.SealVolume(ctx, j.Volume, spec.Node+"/"+spec.NewVolume.Name); err != nil {
			return source, err
		}
		source.consistency = object.ConsistencyStopped
		source.stop = j.stop.current() // only now that no Pod can start
	case step == object.StepStop && j.Task.InLastPass():
		source.stop = j.stop.await(ctx)
		if source.stop == "" {
			return source, errPodsStopping
		}
	}
	source.dir, source.release, err = j.Runtime.OpenVolume(ctx, j.Volume)
	return source, err
}
