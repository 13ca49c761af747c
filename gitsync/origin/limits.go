package origin

import (
	"encoding/binary"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

const (
	// MaxBytes limits the packed size of the repository. Each server keeps the repository in memory and writes it into
	// every Raft snapshot. The limit allows for tens of thousands of commits to manifests.
	MaxBytes = 64 << 20
	// maxFile limits the unpacked size of a single object.
	maxFile = 64 << 20
	// maxUnpacked limits the unpacked size of a pack, and thus the time to check it. A history of text files unpacks to
	// twenty times its packed size.
	maxUnpacked = 8 << 30
	// maxObjects bounds the memory for indexes.
	maxObjects = 1_000_000
	// MaxReferences limits the number of branches and tags, and MaxName the length of their names, because every clone
	// receives the full list.
	MaxReferences = 20_000
	MaxName       = 1000
)

// LimitError means that a push is too large.
type LimitError struct{ Exceeds string }

func (e *LimitError) Error() string { return e.Exceeds }

// ErrFull means that a push would make the repository larger than MaxBytes.
var ErrFull = &LimitError{fmt.Sprintf("the repository would take more than %d MiB, packed: "+
	"the servers keep it in memory, so it is for manifests, not for archives or programs", MaxBytes>>20)}

// checkLimits checks a pack against the limits and returns its number of objects. It keeps no object in memory.
func checkLimits(file packFile) (objects uint32, err error) {
	defer damaged(&err)
	scanner := packfile.NewScanner(file)
	_, objects, err = scanner.Header()
	if err != nil {
		return 0, fmt.Errorf("read the pack: %w", err)
	}
	if objects > maxObjects {
		return 0, &LimitError{fmt.Sprintf("the push has %d objects, and may have %d", objects, maxObjects)}
	}
	total := int64(0)
	for range objects {
		size, err := sizeOf(scanner)
		if err != nil {
			return 0, fmt.Errorf("read the pack: %w", err)
		}
		if size > maxFile {
			return 0, &LimitError{fmt.Sprintf("the push has a file of %d MiB, and none may have more than %d: "+
				"the repository is for manifests", size>>20, maxFile>>20)}
		}
		if total += size; total > maxUnpacked {
			return 0, &LimitError{fmt.Sprintf("the push has more than %d GiB, unpacked", maxUnpacked>>30)}
		}
	}
	return objects, nil
}

// sizeOf returns the size of the next object, unpacked.
func sizeOf(scanner *packfile.Scanner) (int64, error) {
	head, err := scanner.NextObjectHeader()
	switch {
	case err != nil:
		return 0, err
	case head.Length < 0:
		return 0, packfile.ErrMalformedPackFile
	case !head.Type.IsDelta(), head.Length > maxFile:
		return head.Length, nil
	}
	// A delta begins with the sizes of its base and of its result.
	var begin deltaPrefix
	if _, _, err := scanner.NextObject(&begin); err != nil {
		return 0, err
	}
	_, n := binary.Uvarint(begin)
	size, m := binary.Uvarint(begin[max(n, 0):])
	if n <= 0 || m <= 0 || size > maxUnpacked {
		return 0, packfile.ErrInvalidDelta
	}
	return int64(size), nil
}

// deltaPrefix keeps only the first bytes written to it, enough for two varints.
type deltaPrefix []byte

// Write implements io.Writer.
func (b *deltaPrefix) Write(p []byte) (int, error) {
	if room := 2*binary.MaxVarintLen64 - len(*b); room > 0 {
		*b = append(*b, p[:min(room, len(p))]...)
	}
	return len(p), nil
}
