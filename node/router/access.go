package router

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"time"
)

const (
	// maxLines is how many lines of the access log may wait to be written. More are dropped: a slow disk must not hold
	// up requests.
	maxLines = 4096
	// maxText bounds the length of each client-supplied value in a line, such as the path or host name.
	maxText = 1024
)

// accessLog writes a line of JSON for each request.
type accessLog struct {
	out   io.Writer
	log   *slog.Logger
	lines chan []byte
}

func newAccessLog(out io.Writer) *accessLog {
	a := &accessLog{out: out, lines: make(chan []byte, maxLines)}
	a.log = slog.New(slog.NewJSONHandler(lineWriter(a.lines), nil))
	return a
}

// lineWriter queues lines, and drops them if the queue is full.
type lineWriter chan []byte

func (w lineWriter) Write(line []byte) (int, error) {
	select {
	case w <- bytes.Clone(line):
	default:
	}
	return len(line), nil
}

// run writes lines until ctx ends and the queue is empty.
func (a *accessLog) run(ctx context.Context) error {
	out := bufio.NewWriter(a.out)
	defer out.Flush()
	for {
		select {
		case line := <-a.lines:
			_, _ = out.Write(line) // there is no better place to report an error
		default:
			_ = out.Flush()
			select {
			case line := <-a.lines:
				_, _ = out.Write(line)
			case <-ctx.Done():
				return nil
			}
		}
	}
}

func (a *accessLog) write(x *exchange, took time.Duration, withQuery bool) {
	facts := []slog.Attr{
		slog.String("client", x.client.String()),
		slog.String("method", cut(x.in.Method)),
		slog.String("host", cut(x.in.Host)),
		slog.String("path", cut(x.in.URL.EscapedPath())),
		slog.String("protocol", x.in.Proto),
		slog.Int("status", x.code),
		slog.Int64("bytes", x.sent),
		slog.Float64("seconds", took.Seconds()),
		slog.String("agent", cut(x.in.UserAgent())),
	}
	if withQuery {
		facts = append(facts, slog.String("query", cut(x.in.URL.RawQuery)))
	}
	if x.route != nil {
		from := x.route.Origin
		facts = append(facts, slog.String("route", from.Kind+" "+from.Namespace+"/"+from.Name))
	}
	if x.endpoint != nil {
		facts = append(facts, slog.String("endpoint", x.endpoint.host))
	}
	if x.err != nil {
		facts = append(facts, slog.String("error", cut(x.err.Error())))
	}
	a.log.LogAttrs(context.Background(), slog.LevelInfo, "request", facts...)
}

func cut(text string) string { return text[:min(len(text), maxText)] }
