package treesync

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// version begins each request. It changes with the protocol.
const version = 1

// The operations that Send responds with. They apply to the file that was opened last, at first the root.
const (
	opRemove   = iota + 1 // name
	opCreate              // name, shape
	opLink                // name, count, the names that lead from the root to an existing file
	opOpen                // name
	opResize              // size
	opWrite               // offset, length, data; offsets ascend
	opPunch               // offset, length
	opSet                 // attributes, access time, stamp
	opClose               //
	opProgress            // done, total
	opFail                // message
	opEnd                 // checksum, changes, unstable
)

const (
	// heartbeatInterval is how often Send reports progress, even if it finds nothing to send.
	heartbeatInterval = time.Second
	// silenceTimeout is how long a side waits for the next byte.
	silenceTimeout = 15 * time.Second
	// stallTimeout is how long a side waits for the other to read. Its disk may be busy.
	stallTimeout = 2 * time.Minute

	bufferSize = 64 << 10
	maxMessage = 8 << 10
	maxOffset  = math.MaxInt64 - chunkSize // so that the end of a block cannot overflow
)

var errProtocol = errors.New("the peer does not follow the protocol")

// request begins a pass. The Receiver's tree follows it.
type request struct {
	key       string // of the digests
	blockSize int64
	flags     int64
}

const (
	flagThorough = 1 << iota // see Pass.Thorough
	flagMeasure              // find the total size first
	flagMakeRoom             // the last pass found the destination full, so delete before adding anything
	flagExact                // see Mirror
)

// timedConn fails if the other side goes silent.
type timedConn struct{ conn net.Conn }

func (c timedConn) Read(p []byte) (int, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(silenceTimeout)) // if this fails, so does Read
	n, err := c.conn.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("the peer has sent nothing for %s: %w", silenceTimeout, os.ErrDeadlineExceeded)
	}
	return n, err
}

func (c timedConn) Write(p []byte) (int, error) {
	_ = c.conn.SetWriteDeadline(time.Now().Add(stallTimeout)) // if this fails, so does Write
	return c.conn.Write(p)
}

// encoder writes values. After an error it writes nothing, and err and Flush return that error.
type encoder struct{ *bufio.Writer }

func newEncoder(w io.Writer) encoder { return encoder{bufio.NewWriterSize(w, bufferSize)} }

func (e encoder) err() error {
	_, err := e.Write(nil)
	return err
}

func (e encoder) raw(p []byte) { _, _ = e.Write(p) }

func (e encoder) int(values ...int64) {
	for _, v := range values {
		e.raw(binary.AppendVarint(e.AvailableBuffer(), v))
	}
}

func (e encoder) string(s string) {
	e.int(int64(len(s)))
	_, _ = e.WriteString(s)
}

func (e encoder) stamp(s stamp) { e.int(int64(s.ino), s.ctime) }

func (e encoder) time(t unix.Timespec) { e.int(t.Sec, t.Nsec) }

func (e encoder) shape(s shape) {
	e.int(int64(s.kind), int64(s.device))
	e.string(s.target)
}

func (e encoder) attributes(a attributes) {
	e.int(int64(a.mode), int64(a.uid), int64(a.gid))
	e.time(a.mtime)
	e.int(int64(len(a.xattrs)))
	for _, x := range a.xattrs {
		e.string(x.name)
		e.string(x.value)
	}
}

// decoder reads and checks values. After an error it returns zero values. Check err before using any.
type decoder struct {
	r   *bufio.Reader
	err error
}

func newDecoder(r io.Reader) *decoder { return &decoder{r: bufio.NewReaderSize(r, bufferSize)} }

func (d *decoder) fail(err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("the peer has closed the connection: %w", io.ErrUnexpectedEOF)
	}
	if d.err == nil {
		d.err = err
	}
}

func (d *decoder) raw(p []byte) {
	if d.err == nil {
		_, err := io.ReadFull(d.r, p)
		d.fail(err)
	}
}

func (d *decoder) int() int64 {
	if d.err != nil {
		return 0
	}
	v, err := binary.ReadVarint(d.r)
	if err != nil {
		d.fail(err)
		return 0
	}
	return v
}

// upTo reads a number from 0 to limit.
func (d *decoder) upTo(limit int64) int64 {
	v := d.int()
	if v < 0 || v > limit {
		d.fail(fmt.Errorf("%w: %d is out of range", errProtocol, v))
		return 0
	}
	return v
}

func (d *decoder) string(limit int64) string {
	p := make([]byte, d.upTo(limit))
	d.raw(p)
	return string(p)
}

// name reads the name of a directory entry.
func (d *decoder) name() string {
	name := d.string(unix.PathMax)
	if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
		d.fail(fmt.Errorf("%w: %q is not a file name", errProtocol, name))
		return ""
	}
	return name
}

func (d *decoder) uint32() uint32 { return uint32(d.upTo(math.MaxUint32)) }

func (d *decoder) stamp() stamp { return stamp{uint64(d.int()), d.int()} }

func (d *decoder) time() unix.Timespec { return unix.Timespec{Sec: d.int(), Nsec: d.upTo(1e9 - 1)} }

func (d *decoder) shape() shape { return shape{d.uint32(), uint64(d.int()), d.string(unix.PathMax)} }

func (d *decoder) attributes() attributes {
	a := attributes{mode: uint32(d.upTo(modeBits)), uid: d.uint32(), gid: d.uint32()}
	a.mtime = d.time()
	for count := d.upTo(maxXattrSize); count > 0 && d.err == nil; count-- {
		x := xattr{d.string(unix.NAME_MAX), d.string(maxXattrSize)}
		if !isCopied(x.name) {
			d.fail(fmt.Errorf("%w: the attribute %q is never copied", errProtocol, x.name))
		}
		a.xattrs = append(a.xattrs, x)
	}
	return a
}
