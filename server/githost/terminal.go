package githost

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"

	"github.com/mainstay-cluster/mainstay/internal/display"
)

// terminal writes to the terminal of the user who pushes. Git prefixes each line with "remote: ".
type terminal struct {
	out         *bufio.Writer
	flush       func() error    // flushes the HTTP response
	mux         *sideband.Muxer // nil if the client does not support side bands
	wantsReport bool            // the client has the report-status capability
}

func newTerminal(w io.Writer, flush func() error, capabilities []string) *terminal {
	t := &terminal{
		out:         bufio.NewWriter(w),
		flush:       flush,
		wantsReport: slices.Contains(capabilities, "report-status"),
	}
	if slices.Contains(capabilities, "side-band-64k") {
		t.mux = sideband.NewMuxer(sideband.Sideband64k, t.out)
	}
	return t
}

// report sends the result for each reference.
func (t *terminal) report(updates []refUpdate) error {
	if !t.wantsReport {
		return nil
	}
	status := packp.NewReportStatus()
	status.UnpackStatus = "ok"
	for _, u := range updates {
		status.CommandStatuses = append(status.CommandStatuses,
			&packp.CommandStatus{ReferenceName: u.Name, Status: cmp.Or(u.rejection, "ok")})
	}
	var text bytes.Buffer // buffered, because each write gets its own side-band header
	if err := status.Encode(&text); err != nil {
		return err
	}
	var w io.Writer = t.out
	if t.mux != nil {
		w = t.mux
	}
	_, err := w.Write(text.Bytes())
	return errors.Join(err, t.flushAll())
}

// printf shows a line immediately. Write errors surface later, when the report is sent.
func (t *terminal) printf(format string, args ...any) {
	if t.mux == nil {
		return
	}
	line := display.Printable(fmt.Sprintf(format, args...)) + "\n"
	_, _ = t.mux.WriteChannel(sideband.ProgressMessage, []byte(line))
	_ = t.flushAll()
}

// keepAlive sends an empty packet, so that proxies do not close the connection as idle. Git shows nothing.
func (t *terminal) keepAlive() error {
	if t.mux == nil {
		return nil
	}
	return errors.Join(pktline.NewEncoder(t.out).Encode([]byte{byte(sideband.PackData)}), t.flushAll())
}

func (t *terminal) flushAll() error { return errors.Join(t.out.Flush(), t.flush()) }

// finish ends the side-band stream and flushes the response.
func (t *terminal) finish() error {
	if t.mux == nil {
		return t.flushAll()
	}
	return errors.Join(pktline.NewEncoder(t.out).Flush(), t.flushAll())
}
