package cli

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// shownFindings is how many findings `health` prints. With their details, they fill a screen.
const shownFindings = 10

// healthOptions are the flags of `health`.
type healthOptions struct {
	connection
	output *Output
	watch  bool
}

func healthCommand() *cobra.Command {
	o := &healthOptions{}
	cmd := &cobra.Command{
		Use:     "health",
		GroupID: GroupInspect,
		Short:   "Show whether the cluster works, and if not, why",
		Long: `Show whether the cluster works: Healthy, Progressing, Degraded or Down. Each problem is shown once,
at its root cause, with what else it affects and the command to run next. The worst comes first.

The command works without a quorum, and then reports at least Degraded. It covers only what you have
permission to list, and says what it omits.

Exit codes:
  0  Healthy or Progressing
  1  Degraded or Down; or the namespace does not exist
  2  error: the health is unknown, for example because no server responds

A monitor should treat every exit code but 0 as a failure.`,
		Example: `  # Show the health of the cluster
  mainstay health

  # Check one namespace in a script
  mainstay health -n shop >/dev/null || echo "the shop needs attention"

  # Print the state whenever something changes
  mainstay health -w -o json | jq -r .state`,
		Args: NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.addFlags(cmd)
	cmd.Flags().StringVarP(&o.namespace, "namespace", "n", "", "show only what affects this `NAMESPACE`")
	const watchUsage = "print the health again whenever it changes, and reconnect if the server is lost"
	cmd.Flags().BoolVarP(&o.watch, "watch", "w", false, watchUsage)
	o.output = AddOutput(cmd)
	return cmd
}

func (o *healthOptions) run(cmd *cobra.Command) error {
	c, err := o.open()
	if err != nil {
		return err
	}
	report, err := readHealth(cmd.Context(), c, o.namespace)
	if err != nil {
		return err
	}
	if o.watch {
		report.RecoveryPoints = nil // as in the reports that follow
		w := &healthWatch{client: c, options: o, out: cmd.OutOrStdout(), errOut: cmd.ErrOrStderr()}
		return w.run(cmd.Context(), report)
	}
	err = o.output.Write(cmd.OutOrStdout(), report, func(w io.Writer) error {
		return printHealth(w, report, time.Now())
	})
	if err == nil && report.State.IsFailing() {
		return errNegative
	}
	return err
}

// printHealth prints the output of `health`.
func printHealth(w io.Writer, report health.Report, now time.Time) error {
	p := &statusPrinter{w: w, now: now}
	active, suspended := splitSuspended(report.Findings)
	shown := active[:min(len(active), shownFindings)]
	if len(active) == 0 {
		p.healthy(report)
	}
	for _, f := range shown {
		p.finding(f)
	}
	p.moreFindings(active[len(shown):], "mainstay health -o json")
	p.recoveryPoints(report.RecoveryPoints)
	p.suspended(suspended)
	p.limits(report)
	return p.err
}

// recoveryPoints prints how much the claims with the oldest backups would lose with their volumes.
func (p *statusPrinter) recoveryPoints(points []health.RecoveryPoint) {
	var claims []string
	for _, point := range points {
		age := "none"
		if point.Backup != "" {
			age = ago(point.Time, p.now)
		}
		claims = append(claims, point.Namespace+"/"+point.Claim+" ("+age+")")
	}
	if len(claims) > 0 {
		p.note("Last restorable backups, oldest first: " + object.FirstFew(claims))
	}
}
