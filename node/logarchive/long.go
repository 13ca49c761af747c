package logarchive

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// maxWaitingPods bounds the Pods whose logs are open, and wait to be read. Others keep only their tails.
	maxWaitingPods = 64
	// completeTimeout bounds how long the logs of one Pod are read.
	completeTimeout = 5 * time.Minute
	// podShare is the part of the archive that one Pod may take: a quarter.
	podShare = 4
)

// longLogs are the logs of a Pod that has more than its tails. The engine keeps a log's files open for a reader, so
// they can be read after the container has been removed.
type longLogs struct {
	pod     podlog.Pod
	tails   []logTail
	streams map[int]openLog // by index in tails
}

type openLog struct {
	*bufio.Reader
	io.Closer
}

func (l longLogs) close() {
	for _, stream := range l.streams {
		stream.Close()
	}
}

// openLong opens the logs that are longer than their tails, and passes them to Run.
func (a *Archive) openLong(ctx context.Context, rt runtime.LogReader, pod podlog.Pod, tails []logTail) {
	logs := longLogs{pod: pod, tails: tails, streams: map[int]openLog{}}
	for i, t := range tails {
		if !t.isCut {
			continue
		}
		if stream, ok := openWhole(ctx, rt, t.id); ok {
			logs.streams[i] = stream
		}
	}
	if len(logs.streams) == 0 {
		return
	}
	select {
	case a.long <- logs:
	default:
		logs.close()
	}
}

// openWhole opens a container's log, and waits until the engine has begun to send it. The log outlives ctx.
func openWhole(ctx context.Context, rt runtime.LogReader, id string) (_ openLog, ok bool) {
	src, err := rt.Logs(context.WithoutCancel(ctx), id, runtime.LogOptions{Timestamps: true, StreamNames: true})
	if err != nil {
		return openLog{}, false
	}
	stream := openLog{bufio.NewReaderSize(src, maxLineBytes), src}
	stop := context.AfterFunc(ctx, func() { src.Close() })
	_, err = stream.Peek(1)
	if !stop() || err != nil {
		src.Close()
		return openLog{}, false
	}
	return stream, true
}

// complete replaces the tails of a Pod with as much of its logs as the Pod may keep.
func (a *Archive) complete(ctx context.Context, logs longLogs) error {
	ctx, cancel := context.WithTimeout(ctx, completeTimeout)
	defer cancel()
	defer logs.close()
	defer context.AfterFunc(ctx, logs.close)()
	var sections []content
	for i, t := range logs.tails {
		c := t.content()
		if stream, isLong := logs.streams[i]; isLong {
			s := &spool{dir: a.dir, limit: a.limit / podShare / int64(len(logs.streams))}
			defer s.close()
			if err := s.readFrom(stream.Reader); err != nil {
				return err
			}
			if text, size := s.content(); size > c.Size {
				c.text, c.Size = text, size
			}
		}
		sections = append(sections, c)
	}
	if !a.Has(logs.pod.UID) {
		return nil // it has been deleted meanwhile, as when the disk is full
	}
	return a.store(logs.pod, sections)
}

// spool keeps the end of a log in two temporary files. It drops the older one whenever the newer has half of limit.
type spool struct {
	dir   string
	limit int64 // bytes
	files [2]*os.File
	sizes [2]int64
}

func (s *spool) readFrom(log *bufio.Reader) error {
	const batchBytes = 64 << 10
	var batch []byte
	for {
		var readErr error
		batch, readErr = podlog.AppendLine(batch, log)
		if readErr == nil && len(batch) < batchBytes {
			continue
		}
		if err := s.write(batch); err != nil {
			return err
		}
		if errors.Is(readErr, io.EOF) {
			return nil
		} else if readErr != nil {
			return readErr
		}
		batch = batch[:0]
	}
}

// write appends whole lines.
func (s *spool) write(lines []byte) error {
	if s.files[1] == nil || s.sizes[1]+int64(len(lines)) > s.limit/2 {
		next, err := os.CreateTemp(s.dir, temporaryPattern)
		if err != nil {
			return err
		}
		_ = os.Remove(next.Name()) // otherwise Open removes it
		_ = s.files[0].Close()     // fails for nil
		s.files, s.sizes = [2]*os.File{s.files[1], next}, [2]int64{s.sizes[1], 0}
	}
	n, err := s.files[1].Write(lines)
	s.sizes[1] += int64(n)
	return err
}

func (s *spool) content() (text io.Reader, size int64) {
	older, newer := io.NewSectionReader(s.files[0], 0, s.sizes[0]), io.NewSectionReader(s.files[1], 0, s.sizes[1])
	return io.MultiReader(older, newer), s.sizes[0] + s.sizes[1]
}

func (s *spool) close() {
	for _, f := range s.files {
		_ = f.Close() // fails for nil
	}
}
