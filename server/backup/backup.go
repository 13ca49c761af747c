// Package backup reads and writes the files of `mainstay snapshot`. They hold the store and the cluster's CA. The
// package returns nothing from a damaged file. It talks to no server, and does not decide how a cluster is restored.
// Start at Write and Read.
package backup

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A backup file has this layout:
//
//	magic · format · header · CA's certificate · CA's key · store's snapshot · length · digest
//
// The format is an unsigned varint, and the header is JSON. The header, certificate and key are each prefixed with
// their size. The length counts all bytes before it (8 bytes, little endian); the digest is the SHA-256 of all bytes
// before it. A newer format may change anything between the format number and the length.
const (
	magic  = "mainstay-backup\n"
	format = 1
	// trailer is the size of the length and the digest.
	trailer = 8 + sha256.Size
	// maxPart bounds what a wrong length can make Read allocate. A header or a key has a few hundred bytes.
	maxPart = 1 << 20
)

// Header describes a backup: its cluster, and when it was made.
type Header struct {
	Mainstay string        `json:"mainstay"` // the version of Mainstay that wrote the backup
	Created  time.Time     `json:"created"`
	Cluster  string        `json:"cluster"`
	Store    string        `json:"store"`   // the id of the store that Version refers to
	Version  state.Version `json:"version"` // the newest change included
	Index    uint64        `json:"index"`   // the newest log entry included
	Repo     string        `json:"repo"`    // without credentials
	Branch   string        `json:"branch"`
	Path     string        `json:"path,omitempty"`
	Revision string        `json:"revision,omitempty"` // the active revision; "" if there is none yet
	Commit   string        `json:"commit,omitempty"`   // the full hash of that revision's commit
}

// Authority is the cluster's CA, as PEM.
type Authority struct{ Cert, Key []byte }

// Describe returns the header of a backup of snap. It fails if there is no cluster yet.
func Describe(snap *state.Snapshot, mainstay string, now time.Time) (Header, error) {
	cluster := tables.Cluster(snap)
	if cluster == nil {
		return Header{}, errors.New("the cluster is not known yet: save a snapshot once the repository has been read")
	}
	h := Header{
		Mainstay: mainstay,
		Created:  now.UTC().Truncate(time.Second),
		Cluster:  cluster.Name,
		Store:    cluster.Status.Store,
		Version:  snap.Version,
		Index:    snap.Index,
		Repo:     cluster.Status.Repo,
		Branch:   cluster.Status.Branch,
		Path:     cluster.Status.Path,
		Revision: cluster.Status.Revision,
	}
	if rev, ok := state.Get[*object.Revision](snap, state.Key{Name: h.Revision}); ok {
		h.Commit = rev.Spec.Commit
	}
	return h, nil
}

// Write writes a backup to w. It contains the CA's key and all Secrets, which give full control of the cluster.
func Write(w io.Writer, h Header, a Authority, snap *state.Snapshot) error {
	head, err := json.Marshal(h)
	if err != nil {
		return fmt.Errorf("encode the header: %w", err)
	}
	buffered := bufio.NewWriterSize(w, 64<<10)
	digest := sha256.New()
	all := &counter{w: io.MultiWriter(buffered, digest)}
	front := binary.AppendUvarint([]byte(magic), format)
	for _, part := range [][]byte{head, a.Cert, a.Key} {
		front = append(binary.AppendUvarint(front, uint64(len(part))), part...)
	}
	if _, err := all.Write(front); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	if err := snap.Persist(all); err != nil {
		return err
	}
	if err := binary.Write(all, binary.LittleEndian, uint64(all.n)); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	if _, err := buffered.Write(digest.Sum(nil)); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	return buffered.Flush()
}

// counter counts the bytes that are written through it.
type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
