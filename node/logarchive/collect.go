package logarchive

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// tail says how much of the end of a log is saved before its container is removed.
type tail struct{ lines, bytes int }

// tailFor returns the tail for each log of a Pod. Reading logs delays a rollout, so Pods that have not failed get less.
func tailFor(pod podlog.Pod) tail {
	if pod.Failed {
		return tail{lines: 10_000, bytes: 1 << 20}
	}
	return tail{lines: 1000, bytes: 256 << 10}
}

// maxLineBytes is where a line is cut, so that one huge line cannot push out all others.
const maxLineBytes = 64 << 10

// logTail is the end of a container's log.
type logTail struct {
	section
	id    string // of the container
	text  []byte
	isCut bool // the log may have more
}

func (t logTail) content() content { return content{t.section, bytes.NewReader(t.text)} }

// collect reads the logs of the two newest instances of each container. It returns those that it could read, even with
// an error.
func collect(
	ctx context.Context, rt runtime.LogReader, pod podlog.Pod, newestFirst []runtime.Container,
) (tails []logTail, err error) {
	newer := map[string]int{}
	for _, c := range newestFirst {
		newer[c.Name]++
		if newer[c.Name] > 2 {
			continue
		}
		t, readErr := readTail(ctx, rt, c.ID, tailFor(pod))
		if readErr == nil {
			t.section = section{Container: c.Name, Previous: newer[c.Name] == 2, Size: int64(len(t.text))}
			tails = append(tails, t)
		} else if !errors.Is(readErr, runtime.ErrNotFound) {
			err = fmt.Errorf("read the log of container %s: %w", c.Name, readErr)
		}
	}
	return tails, err
}

// readTail returns the last whole lines of a container's log.
func readTail(ctx context.Context, rt runtime.LogReader, id string, keep tail) (logTail, error) {
	t := logTail{id: id}
	src, err := rt.Logs(ctx, id, runtime.LogOptions{Tail: &keep.lines, Timestamps: true, StreamNames: true})
	if err != nil {
		return t, err
	}
	defer src.Close()
	lines := bufio.NewReaderSize(src, maxLineBytes)
	for count := 1; err == nil; count++ {
		t.text, err = podlog.AppendLine(t.text, lines)
		t.isCut = t.isCut || count >= keep.lines || len(t.text) > keep.bytes
		for len(t.text) > keep.bytes {
			_, t.text, _ = bytes.Cut(t.text, []byte("\n"))
		}
	}
	if !errors.Is(err, io.EOF) {
		return t, err // without its end, a log would mislead
	}
	return t, nil
}
