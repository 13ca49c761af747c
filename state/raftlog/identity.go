package raftlog

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/durable"
)

// identityStride is how many entries may pass before the progress of the log is saved again. A new term is saved at
// once.
const identityStride = 4096

// identity is a small file beside the log. It records which server the log belongs to, the other members, and how far
// the log had come. With it a server notices if its log was emptied, replaced or restored from an old copy, and knows
// which servers to ask for a lost log. The recorded progress may lag behind the log but never runs ahead of it. The
// file has a checksum and a copy.
type identity struct {
	path string

	mu      sync.Mutex
	seen    known  // guarded by mu
	saved   known  // as the file has it; guarded by mu
	content []byte // the file's JSON; guarded by mu
}

// known is the content of the file.
type known struct {
	Server string `json:"server"`
	// Member is this server's name in raft: the server's name plus a random suffix that differs for each log. A server
	// that lost its log thus returns as a new member, and raft does not rely on entries and votes that it has
	// forgotten. Old directories have "", which means the name without a suffix.
	Member string `json:"member,omitempty"`
	Term   uint64 `json:"term"`
	Index  uint64 `json:"index"`
	Voter  bool   `json:"voter,omitempty"`
	Peers  []peer `json:"peers,omitempty"` // the other members known so far
	Lost   bool   `json:"lost,omitempty"`  // the log was lost, and this server is not a member again yet
}

// peer is another member.
type peer struct {
	Server  string `json:"server"`
	Address string `json:"address"`
	Voter   bool   `json:"voter,omitempty"`
}

// loadIdentity reads the identity file at path, or makes a new identity if there is none.
func loadIdentity(path string, cfg Config) (*identity, error) {
	id := &identity{path: path, seen: known{Server: cfg.ID, Member: markedMember(cfg.ID)}}
	raw, err := readSummed(path)
	if err != nil {
		if raw, err = readSummed(path + ".copy"); errors.Is(err, fs.ErrNotExist) {
			raw, err = readSummed(path)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(filepath.Dir(path), "raft.db")); err == nil {
			id.seen.Member = cfg.ID
		}
		return id, nil
	}
	if err == nil {
		err = json.Unmarshal(raw, &id.saved)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w: restore it from a backup", path, err)
	}
	if id.saved.Server != cfg.ID {
		return nil, fmt.Errorf("%s says that this directory belongs to server %q, not %q: "+
			"give this server its own directory", path, id.saved.Server, cfg.ID)
	}
	id.seen = id.saved
	id.seen.Member = cmp.Or(id.saved.Member, cfg.ID)
	return id, nil
}

// markedMember returns a new name in raft for a server.
func markedMember(server string) string {
	mark := make([]byte, 4)
	_, _ = rand.Read(mark) // never fails
	return server + memberMark + hex.EncodeToString(mark)
}

// memberMark separates the server's name from the random mark.
const memberMark = "#"

// serverOf returns the name of the server that a member belongs to.
func serverOf[T ~string](member T) string {
	server, _, _ := strings.Cut(string(member), memberMark)
	return server
}

// now returns the current content, which may not be saved yet.
func (id *identity) now() known {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.seen
}

// members records the other members and whether this server has a vote.
func (id *identity) members(voter bool, peers []peer) {
	id.mu.Lock()
	id.seen.Voter, id.seen.Peers = voter, peers
	id.mu.Unlock()
	id.save()
}

// found records that this server is a member again.
func (id *identity) found() {
	id.mu.Lock()
	id.seen.Lost = false
	id.mu.Unlock()
	id.save()
}

// compare returns an error if the log is behind the recorded progress. Otherwise it records the progress of the log.
func (id *identity) compare(term, index uint64) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if term < id.saved.Term || index < id.saved.Index {
		return &damage{fmt.Errorf("the log ends at term %d, index %d, but this server has seen term %d, index %d: "+
			"raft.db was emptied, replaced or restored from an old copy", term, index, id.saved.Term, id.saved.Index)}
	}
	id.seen.Term, id.seen.Index = term, index
	return nil
}

// begin creates the file if it is missing. Later saves may fail, for example on a full disk: then the file only lags
// behind.
func (id *identity) begin() error {
	id.mu.Lock()
	exists := id.saved.Server != ""
	id.mu.Unlock()
	err := id.store()
	if exists {
		return nil
	}
	return err
}

// term records a term that the log has saved.
func (id *identity) term(t uint64) {
	id.mu.Lock()
	id.seen.Term = t
	id.mu.Unlock()
	id.save()
}

// reached records an entry that the log has saved.
func (id *identity) reached(index uint64) {
	id.mu.Lock()
	id.seen.Index = index
	due := index >= id.saved.Index+identityStride
	id.mu.Unlock()
	if due {
		id.save()
	}
}

// truncate records that entries first to last are about to be removed. If they are the end of the log, as when a leader
// overrules a follower, the recorded progress goes back. If they are its beginning, which a snapshot covers, it does
// not. After an error the caller must leave the log alone.
func (id *identity) truncate(first, last uint64) error {
	id.mu.Lock()
	if last >= id.seen.Index && first <= id.seen.Index {
		id.seen.Index = max(first, 1) - 1
	}
	ahead := id.saved.Index > id.seen.Index
	id.mu.Unlock()
	if !ahead {
		return nil
	}
	return id.store()
}

// save is like store, for callers that can do nothing about an error.
func (id *identity) save() { _ = id.store() }

func (id *identity) store() error {
	id.mu.Lock()
	defer id.mu.Unlock()
	raw, err := json.Marshal(id.seen)
	if err != nil || bytes.Equal(raw, id.content) {
		return err
	}
	if err := durable.ReplaceFile(id.path, summed(raw)); err != nil {
		return fmt.Errorf("note the log's progress: %w", err)
	}
	onlyProgress := id.saved
	onlyProgress.Term, onlyProgress.Index = id.seen.Term, id.seen.Index
	if !reflect.DeepEqual(onlyProgress, id.seen) {
		err = durable.ReplaceFile(id.path+".copy", summed(raw))
	}
	id.saved, id.content = id.seen, raw
	return err
}

// summed returns the content of a file: one line of JSON, then a line with its checksum.
func summed(content []byte) []byte {
	return fmt.Appendf(nil, "%s\ncrc32c %08x\n", content, crc32.Checksum(content, castagnoli))
}

// castagnoli is the CRC polynomial that processors compute in hardware.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// readSummed reads a file that summed made. Old files without a checksum are accepted.
func readSummed(path string) ([]byte, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	content, rest, _ := bytes.Cut(raw, []byte("\n"))
	if len(rest) > 0 && !bytes.Equal(raw, summed(content)) {
		return nil, errors.New("its checksum differs")
	}
	return content, nil
}
