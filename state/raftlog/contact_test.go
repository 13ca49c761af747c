package raftlog

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Raft counts errors and waits longer after each one. So AppendEntries must return a single error, however long the
// server is away.
func TestAnUnreachableServerCausesOneErrorOnly(t *testing.T) {
	heartbeat := &raft.AppendEntriesRequest{Term: 2}
	entries := &raft.AppendEntriesRequest{Term: 2, Entries: []*raft.Log{{Index: 1, Term: 2}}, LeaderCommitIndex: 1}
	for name, back := range map[string]bool{
		"until it answers a heartbeat":  true,
		"until it gets no more entries": false,
	} {
		t.Run(name, func(t *testing.T) {
			network := newWire(t)
			l := newLine(t, network)
			network.isolate(string(l.to))
			done := make(chan error, 1)
			go func() { done <- l.send(entries) }()
			for range 3 {
				l.awaitWaiting(t)
				if l.send(heartbeat) == nil {
					t.Fatal("a server that is cut off has answered")
				}
			}
			l.awaitWaiting(t)
			if back {
				network.heal()
			} else {
				l.fed.Store(false)
			}
			if err := l.send(heartbeat); (err == nil) != back {
				t.Errorf("the last heartbeat: %v, want success = %t", err, back)
			}
			if <-done == nil {
				t.Error("no error for entries that never arrived")
			}
		})
	}
}

// A process that was paused may read answers that were sent before another server became leader.
func TestALateAnswerIsVerified(t *testing.T) {
	l := newLine(t, newWire(t))
	l.answers <- raft.AppendEntriesResponse{Term: 2, Success: true}
	l.answers <- raft.AppendEntriesResponse{Term: 3}
	var got raft.AppendEntriesResponse
	request := &raft.AppendEntriesRequest{Term: 2, LeaderCommitIndex: 1}
	if err := l.from.AppendEntries("far", l.to, request, &got); err != nil || got.Term != 3 || got.Success {
		t.Errorf("got %+v, %v, want a refusal in term 3", got, err)
	}
}

// Raft would conclude that the server's log differs. It would send older and older entries, and finally a snapshot that
// is older than the server's log.
func TestEntriesThatTheDiskRefusedAreSentAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		answer raft.AppendEntriesResponse
		again  bool
	}{
		"disk refuses the entries": {raft.AppendEntriesResponse{Term: 2}, true},
		"log differs":              {raft.AppendEntriesResponse{Term: 2, NoRetryBackoff: true}, false},
		"newer leader":             {raft.AppendEntriesResponse{Term: 3}, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLine(t, newWire(t))
			l.answers <- tc.answer
			l.fed.Store(false)
			err := l.send(&raft.AppendEntriesRequest{Term: 2, LeaderCommitIndex: 1})
			if errors.Is(err, errRefused) != tc.again {
				t.Errorf("err = %v, want errRefused: %t", err, tc.again)
			}
		})
	}
}

// A distant server always answers late. Verifying its answer must not go on for ever.
func TestALateAnswerIsVerifiedOnlyOnce(t *testing.T) {
	l := newLine(t, newWire(t))
	for range cap(l.answers) {
		l.answers <- raft.AppendEntriesResponse{Term: 2, Success: true}
	}
	err := l.send(&raft.AppendEntriesRequest{Term: 2, LeaderCommitIndex: 1})
	if used := cap(l.answers) - len(l.answers); err != nil || used > 3 {
		t.Errorf("err = %v after %d answers", err, used)
	}
}

// Several heartbeats would wait at the same time, and then save their terms in any order.
func TestHeartbeatsOfANewTermAreRefusedWhileTheDiskIsFull(t *testing.T) {
	l := newLine(t, newWire(t))
	far := self(&line{})
	l.far.self.Store(&far)
	l.far.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil) })
	for term, want := range map[uint64]bool{fullFrom - 1: true, fullFrom: false} {
		if err := l.send(heartbeat(raft.RPCHeader{Addr: []byte("near")}, term)); (err == nil) != want {
			t.Errorf("a heartbeat of term %d: %v", term, err)
		}
	}
}

// With pipelining, raft sometimes stops sending entries to a server for good.
func TestPipeliningIsDisabled(t *testing.T) {
	peer := transport(Config{Streams: newWire(t).join(t, "s1"), Log: slog.New(slog.DiscardHandler)})
	_, err := peer.AppendEntriesPipeline("s2", "127.0.0.1:1")
	if !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("err = %v, want ErrPipelineReplicationNotSupported", err)
	}
}

// line is a connection between the transports of two servers, "near" and "far".
type line struct {
	from    *peerTransport
	far     *peerTransport
	to      raft.ServerAddress
	fed     atomic.Bool
	answers chan raft.AppendEntriesResponse // sent late, one per request; without any, requests succeed at once
}

func newLine(t *testing.T, network *wire) *line {
	t.Helper()
	end := func(id string) raft.Transport {
		peer := transport(Config{
			Streams:  network.join(t, id),
			Log:      slog.New(slog.DiscardHandler),
			Patience: patience,
		})
		t.Cleanup(func() { _ = closeTransport(peer) })
		return peer
	}
	far := end("far").(*peerTransport)
	l := &line{
		from:    end("near").(*peerTransport),
		far:     far,
		to:      far.LocalAddr(),
		answers: make(chan raft.AppendEntriesResponse, 10),
	}
	go func() {
		for {
			select {
			case rpc := <-far.NetworkTransport.Consumer():
				select {
				case answer := <-l.answers:
					time.Sleep(2 * l.from.lease) // as if this process had been paused
					rpc.Respond(&answer, nil)
				default:
					rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
				}
			case <-t.Context().Done():
				return
			}
		}
	}()
	l.fed.Store(true)
	self := self(l)
	l.from.self.Store(&self)
	return l
}

func (l *line) replicatesTo(raft.ServerID, uint64) bool { return l.fed.Load() }
func (l *line) stalls() bool                            { return false }
func (l *line) applied() (term, index uint64)           { return 0, 0 }
func (l *line) cannotRecord(term uint64) bool           { return term >= fullFrom }

// fullFrom is the first term that a line cannot save.
const fullFrom = 7

func (l *line) send(r *raft.AppendEntriesRequest) error {
	return l.from.AppendEntries("far", l.to, r, &raft.AppendEntriesResponse{})
}

// awaitWaiting waits until a goroutine waits for the next heartbeat.
func (l *line) awaitWaiting(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(Hung); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		l.from.contact.mu.Lock()
		waits := l.from.contact.beats["far"] != nil
		l.from.contact.mu.Unlock()
		if waits {
			return
		}
	}
	t.Fatal("no goroutine waits for the next heartbeat")
}
