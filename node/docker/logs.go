package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// streamNames are the outputs of a container, by the numbers in a lineID.
var streamNames = [...]runtime.Stream{runtime.Stdout, runtime.Stderr}

// Logs implements runtime.Runtime. The engine splits long lines into pieces, and counts pieces instead of lines. Logs
// joins them again, so opts apply to whole lines.
func (r *Runtime) Logs(ctx context.Context, id string, opts runtime.LogOptions) (io.ReadCloser, error) {
	inspected, err := r.inspect(ctx, id)
	if err != nil {
		return nil, logsError(id, err)
	}
	log := engineLog{cli: r.cli(), id: id, terminal: inspected.Config.Tty}
	ctx, cancel := context.WithCancel(ctx)
	begin := log.tail(ctx, opts.Tail)
	options := container.LogsOptions{Follow: opts.Follow, Tail: begin.pieces}
	if !opts.Since.IsZero() && opts.Tail == nil { // Tail counts lines before Since drops the old ones
		options.Since = timestamp(opts.Since)
	}
	answer, err := log.openSoon(ctx, options)
	if err != nil {
		cancel()
		return nil, logsError(id, err)
	}
	reader, writer := io.Pipe()
	s := &logStream{PipeReader: reader, cancel: cancel, copied: make(chan struct{})}
	go func() {
		defer close(s.copied)
		wants := func(l lineID) bool {
			selected := opts.Stream == "" || opts.Stream == streamNames[l.stream]
			return begin.reached(l) && selected && (opts.Since.IsZero() || l.at >= opts.Since.UnixNano())
		}
		lines := &logLines{to: writer, times: opts.Timestamps, wants: wants}
		take := lines.take
		if opts.Follow {
			take = log.withoutReplays(take)
		}
		from, err := answer()
		if err == nil {
			err = errors.Join(log.copy(from, take), lines.end(), from.Close())
		}
		writer.CloseWithError(err)
	}()
	return s, nil
}

func logsError(id string, err error) error {
	if cerrdefs.IsNotFound(err) {
		err = runtime.ErrNotFound
	}
	return fmt.Errorf("logs of container %s: %w", id, err)
}

// timestamp formats a time for the engine: as seconds and nanoseconds.
func timestamp(t time.Time) string { return fmt.Sprintf("%d.%09d", t.Unix(), t.Nanosecond()) }

// logStream is the result of Logs. Close waits for the goroutine that joins the lines.
type logStream struct {
	*io.PipeReader
	cancel context.CancelFunc
	copied chan struct{}
}

func (s *logStream) Close() error {
	s.cancel()
	err := s.PipeReader.Close()
	<-s.copied
	return err
}
