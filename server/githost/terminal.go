package githost

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"

	"github.com/mainstay-cluster/mainstay/object"
)

// terminal writes to the terminal of the user who pushes. Git prefixes each line with "remote: ".
type terminal struct {
	out     *bufio.Writer
	flush   func() error    // flushes the HTTP response
	bands   *sideband.Muxer // nil if the client does not support side bands
	reports bool            // the client wants the report
}

func newTerminal(w io.Writer, flush func() error, can []string) *terminal {
	t := &terminal{
		out:     bufio.NewWriter(w),
		flush:   flush,
		reports: slices.Contains(can, "report-status"),
	}
	if slices.Contains(can, "side-band-64k") {
		t.bands = sideband.NewMuxer(sideband.Sideband64k, t.out)
	}
	return t
}

// report sends the result for each reference.
func (t *terminal) report(moves []move) error {
	var to io.Writer = t.out
	if t.bands != nil {
		to = t.bands
	}
	if !t.reports {
		return nil
	}
	return errors.Join(reportTo(to, moves), t.send())
}

func reportTo(to io.Writer, moves []move) error {
	status := packp.NewReportStatus()
	status.UnpackStatus = "ok"
	for _, m := range moves {
		result := "ok"
		if m.refused != "" {
			result = m.refused
		}
		status.CommandStatuses = append(status.CommandStatuses,
			&packp.CommandStatus{ReferenceName: m.Name, Status: result})
	}
	var text bytes.Buffer // buffered, because each write gets its own side-band header
	if err := status.Encode(&text); err != nil {
		return err
	}
	_, err := to.Write(text.Bytes())
	return err
}

// say shows a line immediately. Write errors surface later, when the report is sent.
func (t *terminal) say(format string, args ...any) {
	if t.bands == nil {
		return
	}
	line := object.Printable(fmt.Sprintf(format, args...)) + "\n"
	_, _ = t.bands.WriteChannel(sideband.ProgressMessage, []byte(line))
	_ = t.send()
}

// keepAlive sends an empty packet, so that proxies do not close the connection as idle. Git shows nothing.
func (t *terminal) keepAlive() error {
	if t.bands == nil {
		return nil
	}
	return errors.Join(pktline.NewEncoder(t.out).Encode([]byte{byte(sideband.PackData)}), t.send())
}

func (t *terminal) send() error { return errors.Join(t.out.Flush(), t.flush()) }

// end finishes the response.
func (t *terminal) end() error {
	if t.bands == nil {
		return t.send()
	}
	return errors.Join(pktline.NewEncoder(t.out).Flush(), t.send())
}
