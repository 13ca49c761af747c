package volumetask

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/treesync"
)

const (
	dialTimeout = 10 * time.Second
	// responseTimeout covers sourceWait, the source's request to the leader, and sealing the volume.
	responseTimeout = 20 * time.Second
	// snapshotTimeout replaces responseTimeout for a Clone. A snapshot first writes the volume to its disk.
	snapshotTimeout = 5 * time.Minute
	maxErrorSize    = 4 << 10
)

var errNeverCreated = errors.New("the source has no data, although some has been copied from it")

// pulled is the outcome of a pass.
type pulled struct {
	treesync.Result
	sourceState
}

func (p pulled) status() object.VolumeTaskStatus {
	return object.VolumeTaskStatus{DoneBytes: p.Total, TotalBytes: p.Total}
}

// pull performs one pass from the task's source. It sets pass.Dial.
func (j *Job) pull(ctx context.Context, pass treesync.Pass) (p pulled, err error) {
	spec := &j.Task.Spec
	if j.receiver == nil {
		if j.receiver, err = treesync.NewReceiver(spec.NewVolume.Spec.Capacity.Storage().Value()); err != nil {
			return p, err
		}
	}
	var localSource sync.WaitGroup
	defer localSource.Wait()
	pass.Dial = func(ctx context.Context) (conn net.Conn, err error) {
		if spec.SourceNode == spec.Node {
			conn, p.sourceState, err = j.pipeSource(ctx, &localSource)
		} else {
			conn, p.sourceState, err = j.dialSource(ctx)
		}
		return conn, err
	}
	start := time.Now()
	p.Result, err = j.receiver.Receive(ctx, pass)
	switch {
	case errors.Is(err, errNeverCreated):
		if empty, _ := hasNoFiles(pass.Dir); empty {
			return pulled{sourceState: sourceState{consistency: object.ConsistencyStopped}}, nil
		}
	case errors.Is(err, treesync.ErrFull):
		err = fmt.Errorf("%w: free some space on node %s, or raise the claim's size", err, spec.Node)
	}
	if err != nil {
		return p, fmt.Errorf("copy volume %s from node %s: %w", spec.Volume, spec.SourceNode, err)
	}
	j.Log.Debug("volume pass completed", "sent", p.Sent, "changes", p.Changes, "took", time.Since(start))
	return p, nil
}

// pipeSource is like dialSource for a volume of this node. Its goroutine returns after the connection is closed.
func (j *Job) pipeSource(ctx context.Context, running *sync.WaitGroup) (net.Conn, sourceState, error) {
	source, err := j.openSource(ctx, j.Task.Spec.Step)
	if j.wasNeverCreated(err) {
		err = errNeverCreated
	}
	if err != nil {
		return nil, sourceState{}, err
	}
	near, far := net.Pipe()
	running.Go(func() {
		defer source.release()
		_ = treesync.Send(ctx, far, source.dir) // the Receiver gets the error
	})
	return near, source.sourceState, nil
}

// dialSource returns a connection on which the source serves a pass.
func (j *Job) dialSource(ctx context.Context) (net.Conn, sourceState, error) {
	if j.SourceAddress == "" {
		return nil, sourceState{}, errors.New("its agent has reported no address")
	}
	dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := j.DialPeer(dialCtx, j.Task.Spec.SourceNode, j.SourceAddress)
	if err != nil {
		return nil, sourceState{}, fmt.Errorf("connect to its agent at %s: %w", j.SourceAddress, err)
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	state, err := j.requestPass(conn)
	if err != nil {
		conn.Close()
		return nil, sourceState{}, err
	}
	return conn, state, nil
}

func (j *Job) requestPass(conn net.Conn) (sourceState, error) {
	url := "https://" + j.SourceAddress + nodeproto.PathTransfers + string(j.Task.UID)
	req, err := http.NewRequest(http.MethodPost, url, nil)
	if err != nil {
		return sourceState{}, err
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", syncProtocol)
	req.Header.Set(stepHeader, string(j.Task.Spec.Step))
	timeout := responseTimeout
	if j.Task.Spec.Type == object.TaskClone {
		timeout = snapshotTimeout
	}
	if err := errors.Join(conn.SetDeadline(time.Now().Add(timeout)), req.Write(conn)); err != nil {
		return sourceState{}, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, 2*maxErrorSize)), req)
	if err != nil {
		return sourceState{}, fmt.Errorf("read its agent's response: %w", err)
	}
	switch resp.StatusCode {
	case http.StatusSwitchingProtocols:
		consistency := object.Consistency(resp.Header.Get(consistencyHeader))
		return sourceState{consistency: consistency, stop: resp.Header.Get(stopHeader)}, nil
	case http.StatusTooEarly:
		return sourceState{}, errPodsStopping
	case http.StatusNoContent:
		return sourceState{}, errNeverCreated
	}
	message, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorSize)) // the status is enough
	return sourceState{}, fmt.Errorf("%s (%s)", strings.TrimSpace(string(message)), resp.Status)
}
