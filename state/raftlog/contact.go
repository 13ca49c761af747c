package raftlog

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// contact lets goroutines wait for the result of the next heartbeat to a server. Its zero value is ready for use. It is
// safe for concurrent use.
type contact struct {
	mu    sync.Mutex
	beats map[raft.ServerID]*beat // the heartbeats that goroutines wait for; guarded by mu
}

// beat is the next heartbeat to a server.
type beat struct {
	ended    chan struct{}
	answered bool // written before ended is closed
}

func (c *contact) next(id raft.ServerID) *beat {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.beats == nil {
		c.beats = map[raft.ServerID]*beat{}
	}
	if c.beats[id] == nil {
		c.beats[id] = &beat{ended: make(chan struct{})}
	}
	return c.beats[id]
}

func (c *contact) ended(id raft.ServerID, answered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.beats[id]; b != nil {
		delete(c.beats, id)
		b.answered = answered
		close(b.ended)
	}
}

// AppendEntries implements raft.Transport. If entries could not be sent, it returns the error only when the server
// answers heartbeats again, or no longer gets entries from this one. Raft doubles its pause after each error, so a
// server that was away for a minute would otherwise wait up to ten seconds for its next entries.
func (b *peerTransport) AppendEntries(
	id raft.ServerID, at raft.ServerAddress,
	request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	err := b.append(id, at, request, response)
	if isHeartbeat(request) {
		b.contact.ended(id, err == nil)
	} else if err != nil {
		b.awaitContact(id, request.Term)
	}
	return err
}

// append sends a request, with two differences from raft's transport. While this leader's disk does not answer, it
// sends nothing, so that another server is elected. If an answer took longer than the lease, it asks again: raft takes
// any answer as proof that there is no newer leader, but if this process was paused, the answer may have been waiting
// for a long time.
func (b *peerTransport) append(
	id raft.ServerID, at raft.ServerAddress,
	request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	if self := b.self.Load(); self != nil && (*self).stalls() {
		return errStalled
	}
	asked := time.Now()
	err := b.NetworkTransport.AppendEntries(id, at, request, response)
	switch {
	case err != nil:
		return err
	case !response.Success && !response.NoRetryBackoff && response.Term <= request.Term:
		// The server's disk refused the entries. Raft would conclude that its log differs, send older and older
		// entries, and finally a snapshot that is older than the log.
		return errRefused
	case response.Success && time.Since(asked) > b.lease:
		return b.NetworkTransport.AppendEntries(id, at, heartbeat(request.RPCHeader, request.Term), response)
	}
	return nil
}

// errRefused makes raft send the same entries again.
var errRefused = errors.New("the server did not take the entries: its disk is full, or fails")

func heartbeat(from raft.RPCHeader, term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: from, Term: term}
}

// InstallSnapshot implements raft.Transport. It delays errors and checks late answers as AppendEntries does.
func (b *peerTransport) InstallSnapshot(
	id raft.ServerID, at raft.ServerAddress,
	request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader,
) error {
	asked := time.Now()
	err := b.NetworkTransport.InstallSnapshot(id, at, request, response, data)
	if err == nil && response.Success && time.Since(asked) > b.lease {
		var now raft.AppendEntriesResponse
		err = b.NetworkTransport.AppendEntries(id, at, heartbeat(request.RPCHeader, request.Term), &now)
		response.Term = max(response.Term, now.Term)
	}
	if err != nil {
		b.awaitContact(id, request.Term)
	}
	return err
}

// awaitContact waits until a server answers a heartbeat, or this server no longer sends it entries in this term.
func (b *peerTransport) awaitContact(id raft.ServerID, term uint64) {
	for {
		next := b.contact.next(id)
		if self := b.self.Load(); self == nil || !(*self).replicatesTo(id, term) {
			return
		}
		if <-next.ended; next.answered {
			return
		}
	}
}

// isHeartbeat recognises heartbeats in the same way as raft's own transport.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// replicatesTo reports whether this server leads in term and sends entries to the server id.
func (l *Log) replicatesTo(id raft.ServerID, term uint64) bool {
	if l.raft.State() != raft.Leader || l.raft.CurrentTerm() != term {
		return false
	}
	for _, server := range l.raft.GetConfiguration().Configuration().Servers {
		if server.ID == id {
			return true
		}
	}
	return false
}
