// Package contexttar defines what servers and builders must agree on about the archive of a build's context. An archive
// is either complete, or has only the changes since an earlier one. Start at Since.
package contexttar

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
)

// The keys of PAX records.
const (
	// Since is on the first entry of an archive that has only changes. Its value is the Digest of the earlier context.
	Since = "MAINSTAY.since"
	// Deleted is on an entry that the context no longer has.
	Deleted = "MAINSTAY.deleted"
)

// AddedDockerfile is the name of a Dockerfile that is not among the files of its context.
const AddedDockerfile = ".mainstay.Dockerfile"

// The types of entries in a Digest.
const (
	Directory  = "directory"
	Link       = "link"
	Executable = "executable"
	File       = "file"
)

// Digest identifies a context. Images are named after it, so it must never change.
type Digest struct{ hash hash.Hash }

// NewDigest takes the Git hash of the Dockerfile.
func NewDigest(dockerfile string) Digest {
	d := Digest{sha256.New()}
	fmt.Fprintf(d.hash, "%s\x00", dockerfile)
	return d
}

// Add adds the next entry in the order of Compare. blob is its Git hash, unless it is a directory.
func (d Digest) Add(name, entryType string, blob []byte) {
	if entryType == Directory {
		fmt.Fprintf(d.hash, "%s\x00%s\x00", name, entryType)
	} else {
		fmt.Fprintf(d.hash, "%s\x00%s %x\x00", name, entryType, blob)
	}
}

func (d Digest) String() string { return hex.EncodeToString(d.hash.Sum(nil)) }

// Compare orders paths as a walk visits them: the entries of a directory follow it directly.
func Compare(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}
