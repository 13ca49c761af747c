// Package backup reads and writes the files of `mainstay snapshot`. They hold the store and the cluster's CA. The
// package returns nothing from a damaged file. It never contacts a server, and does not decide how a cluster is
// restored. Start at Write and Read.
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

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A backup file has this layout:
//
//	magic · format · header · CA's certificate · CA's key · store's snapshot · length · digest
//
// The format is an unsigned varint, and the header is JSON. The header, certificate and key are each prefixed with
// their size. The length (8 bytes, little endian) is the number of preceding bytes. The digest is the SHA-256 of all
// preceding bytes. A newer format may change anything between the header and the length.
//
// For the clients of earlier releases, a placeholder follows the header: see WriteForEarlierClient.
const (
	magic  = "mainstay-backup\n"
	format = 1
	// trailerSize is the size of the length and the digest.
	trailerSize = 8 + sha256.Size
	// maxPart bounds how much a corrupt length can make Read allocate. A header or a key is a few hundred bytes.
	maxPart = 1 << 20
)

// Header describes a backup: its cluster, and when it was created.
type Header struct {
	Mainstay string        `json:"mainstay"` // the version of Mainstay that wrote the backup
	Created  time.Time     `json:"created"`
	Cluster  string        `json:"cluster"`
	Store    string        `json:"store"`   // the id of the store that Version refers to
	Version  state.Version `json:"version"` // the newest change included
	Index    uint64        `json:"index"`   // the newest log entry included
	Repo     string        `json:"repo"`    // repository URL, without credentials
	Branch   string        `json:"branch"`
	Path     string        `json:"path,omitempty"`
	Revision string        `json:"revision,omitempty"` // the active revision; "" if there is none yet
	Commit   string        `json:"commit,omitempty"`   // the full hash of that revision's commit
}

// CA is the cluster's CA, as PEM.
type CA struct{ Cert, Key []byte }

// Describe returns the header of a backup of snap. It fails if there is no cluster yet.
func Describe(snap *state.Snapshot, version string, now time.Time) (Header, error) {
	cluster := tables.Cluster(snap)
	if cluster == nil {
		return Header{}, errors.New("the cluster is not initialized yet: " +
			"save a snapshot after the repository has been read")
	}
	h := Header{
		Mainstay: version,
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
		h.Commit = rev.Spec.BaseCommit()
	}
	return h, nil
}

// Write writes a backup to w. The backup contains the CA's key and all Secrets, so it gives full control of the
// cluster.
func Write(w io.Writer, h Header, ca CA, snap *state.Snapshot) error {
	return write(w, h, "", ca, snap)
}

// write is like Write, and inserts afterHeader.
func write(w io.Writer, h Header, afterHeader string, ca CA, snap *state.Snapshot) error {
	head, err := json.Marshal(h)
	if err != nil {
		return fmt.Errorf("encode the header: %w", err)
	}
	buffered := bufio.NewWriterSize(w, 64<<10)
	digest := sha256.New()
	out := &countingWriter{w: io.MultiWriter(buffered, digest)}
	prefix := binary.AppendUvarint([]byte(magic), format)
	prefix = append(appendPart(prefix, head), afterHeader...)
	prefix = appendPart(appendPart(prefix, ca.Cert), ca.Key)
	if _, err := out.Write(prefix); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	if err := snap.Persist(out); err != nil {
		return err
	}
	if err := binary.Write(out, binary.LittleEndian, uint64(out.n)); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	if _, err := buffered.Write(digest.Sum(nil)); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	return buffered.Flush()
}

func appendPart(to, part []byte) []byte {
	return append(binary.AppendUvarint(to, uint64(len(part))), part...)
}

// countingWriter counts the bytes that are written through it.
type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
