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

// tail says how much of the end of a log is kept.
type tail struct{ lines, bytes int }

// tailFor returns how much of each log of a Pod is kept. Reading logs delays a rollout, so Pods that have not failed
// keep less.
func tailFor(pod podlog.Pod) tail {
	if pod.Failed {
		return tail{lines: 10_000, bytes: 1 << 20}
	}
	return tail{lines: 1000, bytes: 256 << 10}
}

// maxLineBytes is where a line is cut, so that one huge line cannot push out all others.
const maxLineBytes = 64 << 10

// collect reads the logs of the two newest instances of each container. It returns those that it could read, even with
// an error.
func collect(
	ctx context.Context, rt runtime.Runtime, pod podlog.Pod, newestFirst []runtime.Container,
) (h header, logs [][]byte, err error) {
	h.Pod = pod
	newer := map[string]int{}
	for _, c := range newestFirst {
		newer[c.Name]++
		if newer[c.Name] > 2 {
			continue
		}
		log, readErr := readTail(ctx, rt, c.ID, tailFor(pod))
		if readErr == nil {
			h.Logs = append(h.Logs, section{Container: c.Name, Previous: newer[c.Name] == 2, Size: int64(len(log))})
			logs = append(logs, log)
		} else if !errors.Is(readErr, runtime.ErrNotFound) {
			err = fmt.Errorf("read the log of container %s: %w", c.Name, readErr)
		}
	}
	return h, logs, err
}

// readTail returns the last whole lines of a container's log.
func readTail(ctx context.Context, rt runtime.Runtime, id string, keep tail) (log []byte, err error) {
	src, err := rt.Logs(ctx, id, runtime.LogOptions{Tail: &keep.lines, Timestamps: true, StreamNames: true})
	if err != nil {
		return nil, err
	}
	defer src.Close()
	lines := bufio.NewReaderSize(src, maxLineBytes)
	for err == nil {
		log, err = podlog.AppendLine(log, lines)
		for len(log) > keep.bytes {
			_, log, _ = bytes.Cut(log, []byte("\n"))
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err // without its end, a log would mislead
	}
	return log, nil
}
