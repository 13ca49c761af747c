package origin

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
	gitbinary "github.com/go-git/go-git/v5/utils/binary"
)

// WritePack writes a pack with the given objects. It copies them as they are stored, deltas included, so it is fast and
// does not buffer their content.
func (r *Repository) WritePack(to io.Writer, objects []plumbing.Hash) error {
	sum := sha1.New()
	w := &packWriter{
		from:   r,
		to:     io.MultiWriter(to, sum),
		wanted: make(map[plumbing.Hash]int64, len(objects)),
	}
	for _, hash := range objects {
		w.wanted[hash] = 0
	}
	head := binary.BigEndian.AppendUint32([]byte("PACK"), 2) // the version
	if err := w.write(binary.BigEndian.AppendUint32(head, uint32(len(w.wanted)))); err != nil {
		return err
	}
	for _, hash := range objects {
		if err := w.object(hash); err != nil {
			return fmt.Errorf("write object %s: %w", hash, err)
		}
	}
	_, err := to.Write(sum.Sum(nil))
	return err
}

// packWriter writes one pack.
type packWriter struct {
	from   *Repository
	to     io.Writer
	size   int64                   // bytes written so far
	wanted map[plumbing.Hash]int64 // each object's offset; 0 until visited, then inProgress until written
}

const inProgress = -1

func (w *packWriter) write(b []byte) error {
	n, err := w.to.Write(b)
	w.size += int64(n)
	return err
}

// object writes an object, unless it was already visited. A delta is written after its base. The base comes from the
// delta's own pack or an earlier one, so deltas form a cycle only if a pack contains an object twice.
func (w *packWriter) object(hash plumbing.Hash) error {
	if w.wanted[hash] != 0 {
		return nil
	}
	w.wanted[hash] = inProgress
	i := w.from.findPack(hash)
	if i < 0 {
		return plumbing.ErrObjectNotFound
	}
	head, content, err := w.from.packs[i].entry(hash)
	if err != nil {
		return err
	}
	if head.isDelta() {
		if _, ok := w.wanted[head.base]; !ok {
			return w.whole(hash)
		}
		if err := w.object(head.base); err != nil {
			return err
		}
		if w.wanted[head.base] == inProgress {
			return w.whole(hash)
		}
	}
	begin := w.size
	w.wanted[hash] = begin
	if head.isDelta() {
		head.kind = plumbing.OFSDeltaObject
	}
	if err := w.write(head.bytes()); err != nil {
		return err
	}
	if head.isDelta() {
		var distance bytes.Buffer
		if err := gitbinary.WriteVariableWidthInt(&distance, begin-w.wanted[head.base]); err != nil {
			return err
		}
		if err := w.write(distance.Bytes()); err != nil {
			return err
		}
	}
	n, err := io.Copy(w.to, content)
	w.size += n
	return err
}

// whole writes an object in full, for deltas whose base cannot precede them in this pack.
func (w *packWriter) whole(hash plumbing.Hash) error {
	found, err := w.from.EncodedObject(plumbing.AnyObject, hash)
	if err != nil {
		return err
	}
	content, err := found.Reader()
	if err != nil {
		return err
	}
	defer content.Close()
	w.wanted[hash] = w.size
	if err := w.write(entryHead{kind: found.Type(), size: found.Size()}.bytes()); err != nil {
		return err
	}
	var packed bytes.Buffer
	z := zlib.NewWriter(&packed)
	if _, err := io.Copy(z, content); err != nil {
		return err
	}
	if err := z.Close(); err != nil {
		return err
	}
	return w.write(packed.Bytes())
}
