package backup

import (
	"bufio"
	"io"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// lastStrictLevel is the level of the last release whose `snapshot save` decodes the store, and so fails if the cluster
// has a higher level than the client.
const lastStrictLevel = 7

// placeholder is an empty certificate, an empty key, and the snapshot of an empty store with its checksum. It must
// never change, because files contain it.
const placeholder = "\x00\x00" + "mainstay-snapshot\n\x01\x00\x00\x00\x00\x00" + "\xf8\xb2\xad\xce"

// WriteForEarlierClient is like Write, but the `snapshot save` of every release accepts the file. If the cluster's
// level is too high for those, they find the placeholder, and ignore the rest except for the digest. They cannot
// restore such a file, because the placeholder has no CA. Read returns the whole backup.
func WriteForEarlierClient(w io.Writer, h Header, ca CA, snap *state.Snapshot) error {
	if cluster := tables.Cluster(snap); cluster == nil || cluster.Status.Level <= lastStrictLevel {
		return Write(w, h, ca, snap)
	}
	return write(w, h, placeholder, ca, snap)
}

// skipPlaceholder skips the placeholder if r continues with it.
func skipPlaceholder(r *bufio.Reader) {
	if next, _ := r.Peek(len(placeholder)); string(next) == placeholder { // the next read repeats an error
		_, _ = r.Discard(len(placeholder)) // the bytes are in the buffer
	}
}
