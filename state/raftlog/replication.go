package raftlog

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatWaiters lets goroutines wait for the result of the next heartbeat to a server. Its zero value is ready for
// use. It is safe for concurrent use.
type heartbeatWaiters struct {
	mu      sync.Mutex
	pending map[raft.ServerID]*pendingHeartbeat // the heartbeats that goroutines wait for; guarded by mu
}

// pendingHeartbeat is the next heartbeat to a server.
type pendingHeartbeat struct {
	done      chan struct{}
	succeeded bool // written before done is closed
}

func (w *heartbeatWaiters) next(id raft.ServerID) *pendingHeartbeat {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending == nil {
		w.pending = map[raft.ServerID]*pendingHeartbeat{}
	}
	if w.pending[id] == nil {
		w.pending[id] = &pendingHeartbeat{done: make(chan struct{})}
	}
	return w.pending[id]
}

func (w *heartbeatWaiters) complete(id raft.ServerID, succeeded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if beat := w.pending[id]; beat != nil {
		delete(w.pending, id)
		beat.succeeded = succeeded
		close(beat.done)
	}
}

// AppendEntries implements raft.Transport. If entries could not be sent, it delays the error. It returns once the
// follower responds to heartbeats again, or once this server no longer replicates to that follower. Raft doubles its
// backoff after each error, so a follower that was down for a minute would otherwise wait up to ten seconds for its
// next entries.
func (t *peerTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress,
	request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	err := t.sendEntries(id, target, request, response)
	if isHeartbeat(request) {
		t.heartbeats.complete(id, err == nil)
	} else if err != nil {
		t.awaitHeartbeat(id, request.Term)
	}
	return err
}

// sendEntries sends a request, with two differences from raft's transport. While this leader's disk is stalled, it
// sends nothing, so that another server is elected. If a response took longer than the lease, it sends a heartbeat to
// confirm the response. Raft treats any response as proof that there is no newer leader. But if this process was
// paused, the response may be stale.
func (t *peerTransport) sendEntries(
	id raft.ServerID, target raft.ServerAddress,
	request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	if self := t.local.Load(); self != nil && (*self).isStalled() {
		return errStalled
	}
	sentAt := time.Now()
	err := t.NetworkTransport.AppendEntries(id, target, request, response)
	switch {
	case err != nil:
		return err
	case !response.Success && !response.NoRetryBackoff && response.Term <= request.Term:
		// The server's disk rejected the entries. Raft would conclude that its log differs, send older and older
		// entries, and finally a snapshot that is older than the log.
		return errEntriesRejected
	case response.Success && time.Since(sentAt) > t.lease:
		return t.NetworkTransport.AppendEntries(id, target, heartbeat(request.RPCHeader, request.Term), response)
	}
	return nil
}

// errEntriesRejected makes raft send the same entries again.
var errEntriesRejected = errors.New("the follower rejected the entries: its disk is full or failing")

func heartbeat(from raft.RPCHeader, term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: from, Term: term}
}

// InstallSnapshot implements raft.Transport. It delays errors and checks late responses as AppendEntries does.
func (t *peerTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress,
	request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader,
) error {
	sentAt := time.Now()
	err := t.NetworkTransport.InstallSnapshot(id, target, request, response, data)
	if err == nil && response.Success && time.Since(sentAt) > t.lease {
		var heartbeatResp raft.AppendEntriesResponse
		err = t.NetworkTransport.AppendEntries(id, target, heartbeat(request.RPCHeader, request.Term), &heartbeatResp)
		response.Term = max(response.Term, heartbeatResp.Term)
	}
	if err != nil {
		t.awaitHeartbeat(id, request.Term)
	}
	return err
}

// awaitHeartbeat waits until a server responds to a heartbeat, or this server no longer sends it entries in this term.
func (t *peerTransport) awaitHeartbeat(id raft.ServerID, term uint64) {
	for {
		next := t.heartbeats.next(id)
		if self := t.local.Load(); self == nil || !(*self).replicatesTo(id, term) {
			return
		}
		if <-next.done; next.succeeded {
			return
		}
	}
}

// isHeartbeat recognizes heartbeats in the same way as raft's own transport.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// replicatesTo reports whether this server is the leader in term and sends entries to the server id.
func (l *Log) replicatesTo(id raft.ServerID, term uint64) bool {
	if l.raft.State() != raft.Leader || l.raft.CurrentTerm() != term {
		return false
	}
	_, member := l.suffrage(id)
	return member
}
