package treesync

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"strings"

	"golang.org/x/sys/unix"
)

// applier performs the operations of one pass.
type applier struct {
	*Receiver
	in       *decoder
	progress func(done, total int64) // may be nil
	advanced func()                  // may be nil
	done     int64                   // as last reported
	result   Result

	open []*handle // the root, the directories below it, and possibly another file
	edit *edit     // of the last open file, if that is a regular file
}

// run returns the source's checksum.
func (a *applier) run(root *handle) (sum string, err error) {
	a.open = []*handle{root}
	defer func() {
		for len(a.open) > 1 {
			_ = a.closeFile() // the pass has already failed
		}
	}()
	for {
		op := a.in.int()
		if op == opEnd && len(a.open) == 1 {
			sum = a.in.string(sha256.Size)
			a.result.Changes, a.result.Unstable = a.in.upTo(math.MaxInt64), a.in.upTo(math.MaxInt64)
			return sum, a.in.err
		}
		perform := a.decode(op)
		if a.in.err != nil {
			return "", a.in.err
		}
		before := a.done
		if err := perform(); err != nil {
			return "", err
		}
		if a.advanced != nil && (op != opProgress || a.done != before) {
			a.advanced()
		}
	}
}

// decode reads the arguments of an operation, and returns the function that performs it.
func (a *applier) decode(op int64) func() error {
	in, current := a.in, a.open[len(a.open)-1]
	switch {
	case op == opProgress:
		done, total := in.upTo(math.MaxInt64), in.upTo(math.MaxInt64)
		return func() error { a.report(done, total); return nil }
	case op == opFail:
		message := strings.ToValidUTF8(in.string(maxMessage), "?")
		return func() error { return errors.New("on the source: " + message) }
	case op == opSet:
		want, atime := in.attributes(), in.time()
		source := in.stamp()
		return func() error { return a.set(current, want, atime, source) }
	case op == opClose && len(a.open) > 1:
		return a.closeFile
	case current.kind() == unix.S_IFDIR:
		return a.decodeForDir(op, current)
	case a.edit != nil:
		return a.decodeForFile(op)
	}
	return unexpected(op)
}

func (a *applier) decodeForDir(op int64, dir *handle) func() error {
	switch in := a.in; op {
	case opRemove:
		name := in.name()
		return func() error { return dir.remove(name) }
	case opCreate:
		name, shape := in.name(), in.shape()
		return func() error { return dir.create(name, shape) }
	case opOpen:
		name := in.name()
		return func() error { return a.openFile(dir, name) }
	case opLink:
		name, path := in.name(), make([]string, in.upTo(maxDepth))
		for i := range path {
			path[i] = in.name()
		}
		if len(path) > 0 {
			return func() error { return dir.link(name, a.open[0], path) }
		}
	}
	return unexpected(op)
}

func (a *applier) decodeForFile(op int64) func() error {
	switch in := a.in; op {
	case opResize:
		size := in.upTo(maxOffset)
		return func() error { return a.edit.resize(size) }
	case opPunch:
		offset := in.upTo(maxOffset)
		length := in.upTo(maxOffset - offset)
		return func() error { return a.edit.punch(offset, length) }
	case opWrite:
		offset, data := in.upTo(maxOffset), a.hasher.buffer[:in.upTo(chunkSize)]
		in.raw(data)
		a.result.Sent += int64(len(data))
		return func() error { return a.edit.write(offset, data) }
	}
	return unexpected(op)
}

func unexpected(op int64) func() error {
	return func() error { return fmt.Errorf("%w: unexpected operation %d", errProtocol, op) }
}

func (a *applier) report(done, total int64) {
	a.done, a.result.Total = done, max(done, total)
	if a.progress != nil && total > 0 {
		a.progress(done, a.result.Total)
	}
}

func (a *applier) openFile(dir *handle, name string) error {
	h, err := dir.child(name)
	if err != nil {
		return err
	}
	a.open = append(a.open, h)
	if h.kind() != unix.S_IFREG {
		return nil
	}
	a.edit = &edit{handle: h, hasher: a.hasher}
	if h.stat.Size > 0 { // a new file may have the number of a deleted one
		a.edit.old = a.files[h.stat.Ino].blocks
	}
	delete(a.files, h.stat.Ino) // if the pass fails before set, the file is read again
	return nil
}

func (a *applier) set(h *handle, want attributes, atime unix.Timespec, source stamp) error {
	if a.edit == nil {
		return h.place.wrap("set the attributes of", h.setAttributes(want, atime))
	}
	blocks, err := a.edit.finish()
	a.edit = nil
	if err != nil {
		return err
	}
	if err := h.setAttributes(want, atime); err != nil {
		return h.place.wrap("set the attributes of", err)
	}
	a.files[h.stat.Ino] = content{blocks, source, h.stat.Size, h.stat.Mtim}
	return nil
}

func (a *applier) closeFile() (err error) {
	if a.edit != nil {
		_, err = a.edit.finish()
		a.edit = nil
	}
	a.open[len(a.open)-1].close()
	a.open = a.open[:len(a.open)-1]
	return err
}
