package cli

import (
	"context"
	"fmt"
	"io"
	"time"
)

// waitHealthTimeout limits how long `wait` delays its exit to ask for the cluster's health.
const waitHealthTimeout = time.Minute

// printHealth warns if something is failing although the commit has converged. If the health is unknown, it prints what
// the revision knows.
func (w *waiter) printHealth(ctx context.Context, c *client, out io.Writer) {
	ctx, cancel := context.WithTimeout(withOptionalReads(ctx), waitHealthTimeout)
	defer cancel()
	var text string
	switch report, err := readHealth(ctx, c, ""); {
	case err != nil:
		text = oneLine(w.matches()[0].Status.Message)
	case report.State.IsFailing():
		text = fmt.Sprintf("The cluster is %s: %s. See `mainstay health`.", report.State, oneLine(report.Cause))
	}
	if text != "" {
		fmt.Fprintf(out, "%s %s\n", yellow.paint(out, "!"), wrapIndented(text, widthOf(out), "  "))
	}
}
