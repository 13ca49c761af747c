package status

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// healthWatch is a running `health -w`.
type healthWatch struct {
	client      *client.Client
	options     *healthOptions
	out, errOut io.Writer

	printed  bool
	last     string // the last report that was printed, without its times
	failures int    // connections that have failed since the last report
}

// reconnectError is a reason to connect again, to the same server or another one.
type reconnectError struct{ error }

// run prints the first report and then every change, until ctx is done or the user may no longer see the health.
func (w *healthWatch) run(ctx context.Context, first health.Report) error {
	if err := w.print(first); err != nil {
		return err
	}
	for {
		var lost reconnectError
		if err := w.follow(ctx); ctx.Err() != nil {
			return context.Cause(ctx)
		} else if !errors.As(err, &lost) {
			return err
		}
		// The first failure is only the end of a connection, and another server may take over.
		w.failures++
		if w.failures == 2 {
			reason, _, _ := strings.Cut(lost.Error(), "\n") // the other lines are advice
			fmt.Fprintf(w.errOut, "The health is unknown; retrying: %s\n", output.OneLine(reason))
			w.last = ""
		}
		w.client.UseNextServer()
		if !backoff.Sleep(ctx, client.RewatchDelay) {
			return context.Cause(ctx)
		}
	}
}

// follow prints the reports of one connection. It always returns an error.
func (w *healthWatch) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(client.SilenceTimeout, func() {
		cancel(fmt.Errorf("no response from %s within %s", w.client.Server().Host, client.SilenceTimeout))
	})
	defer silence.Stop()
	body, err := w.connect(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	for lines := bufio.NewReader(body); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return reconnectError{w.client.TransportError(ctx, err)}
		}
		silence.Stop() // a slow reader of the output is not the server's fault
		if err := w.handleLine(line); err != nil {
			return err
		}
		silence.Reset(client.SilenceTimeout)
	}
}

func (w *healthWatch) connect(ctx context.Context) (io.ReadCloser, error) {
	r := client.HealthRequest(w.options.Namespace)
	r.Query.Set("watch", "true")
	body, err := w.client.Stream(ctx, r)
	if err == nil {
		return body, nil
	}
	// An older server is one that has not been upgraded yet. A 410 means that the user has gained a permission.
	explained := w.client.ExplainHealthError(err)
	if client.IsUnavailable(err) || client.IsGone(err) || errors.Is(explained, client.ErrHealthUnsupported) {
		return nil, reconnectError{explained}
	}
	return nil, explained
}

// handleLine prints the report in a line. An empty line only shows that the server is alive.
func (w *healthWatch) handleLine(line []byte) error {
	if len(bytes.TrimSpace(line)) == 0 {
		return nil
	}
	var report health.Report
	if err := json.Unmarshal(line, &report); err != nil {
		return fmt.Errorf("read the health from %s: %w", w.client.Server().Host, err)
	}
	if err := w.client.CheckReport(report); err != nil {
		return err
	}
	w.failures = 0
	return w.print(report)
}

// print prints a report, unless only its times have changed: each server has its own.
func (w *healthWatch) print(report health.Report) error {
	var text bytes.Buffer
	if err := w.write(&text, withoutTimes(report), time.Time{}); err != nil || text.String() == w.last {
		return err
	}
	w.last = text.String()
	now := time.Now()
	if _, err := io.WriteString(w.out, w.separator(now)); err != nil {
		return err
	}
	w.printed = true
	return w.write(w.out, report, now)
}

// separator returns what precedes a report.
func (w *healthWatch) separator(now time.Time) string {
	stamp := output.Faint.Paint(w.out, now.Format(time.DateTime)) + "\n"
	switch {
	case w.options.output.String() == "json":
		return ""
	case w.options.output.String() == "yaml":
		return "---\n"
	case w.printed:
		return "\n" + stamp
	}
	return stamp
}

// write prints a report in the chosen format. JSON takes one line, so that a script can read it line by line.
func (w *healthWatch) write(out io.Writer, report health.Report, now time.Time) error {
	if w.options.output.String() == "json" {
		return json.NewEncoder(out).Encode(report)
	}
	return w.options.output.Write(out, report, func(out io.Writer) error { return printHealth(out, report, now) })
}

func withoutTimes(report health.Report) health.Report {
	report.Since = time.Time{}
	report.Findings = slices.Clone(report.Findings)
	for i := range report.Findings {
		report.Findings[i].Since = time.Time{}
	}
	return report
}
