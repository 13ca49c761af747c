package treesync

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"golang.org/x/sys/unix"
)

// encoded returns what write writes.
func encoded(t testing.TB, write func(encoder)) []byte {
	var data bytes.Buffer
	e := newEncoder(&data)
	write(e)
	check(t, e.Flush())
	return data.Bytes()
}

// FuzzTree checks that the tree in a request is read the same when it is written again, and that a part is refused.
func FuzzTree(f *testing.F) {
	file := &inode{size: 10, blocks: []block{{offset: 2, length: 8}}}
	root := &inode{entries: []entry{{"a", file}, {"link", file}, {"dir", &inode{}}}}
	f.Add(encoded(f, func(e encoder) { e.tree(root, map[*inode]int64{}) }))
	f.Fuzz(func(t *testing.T, data []byte) {
		rewrite := func(data []byte) ([]byte, error) {
			d := newDecoder(bytes.NewReader(data))
			tree := d.tree(new([]*inode), 0)
			if d.err != nil {
				return nil, d.err
			}
			return encoded(t, func(e encoder) { e.tree(tree, map[*inode]int64{}) }), nil
		}
		first, err := rewrite(data)
		if err != nil {
			return
		}
		if second, err := rewrite(first); err != nil || !bytes.Equal(first, second) {
			t.Errorf("%x becomes %x, with the error %v", first, second, err)
		}
		if _, err := rewrite(first[:len(first)-1]); err == nil {
			t.Error("a truncated tree is accepted")
		}
	})
}

// FuzzOperation checks that an operation is refused if its last byte is missing. It performs none, since a test may run
// as root.
func FuzzOperation(f *testing.F) {
	f.Add(true, encoded(f, func(e encoder) { e.int(opCreate); e.string("a"); e.shape(shape{kind: unix.S_IFREG}) }))
	f.Add(true, encoded(f, func(e encoder) { e.int(opLink); e.string("a"); e.int(1); e.string("b") }))
	f.Add(false, encoded(f, func(e encoder) { e.int(opWrite, 0); e.string("data") }))
	f.Add(false, encoded(f, func(e encoder) { e.int(opSet); e.attributes(attributes{}); e.int(0, 0, 1, 2) }))
	receiver, err := NewReceiver(1 << 30)
	check(f, err)
	f.Fuzz(func(t *testing.T, isInDir bool, data []byte) {
		decode := func(data []byte) (used int, _ error) {
			r, current := bytes.NewReader(data), &handle{}
			if isInDir {
				current.stat.Mode = unix.S_IFDIR
			}
			a := applier{Receiver: receiver, in: newDecoder(r), open: []*handle{current}, edit: &edit{}}
			a.decode(a.in.int())
			return len(data) - r.Len() - a.in.r.Buffered(), a.in.err
		}
		used, err := decode(data)
		if err != nil {
			return
		}
		if _, err := decode(data[:used-1]); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the truncated operation yields the error %v", err)
		}
	})
}
