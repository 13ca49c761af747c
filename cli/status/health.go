package status

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
)

// shownFindings is how many findings `health` prints. With their details, they fill a screen.
const shownFindings = 10

// healthOptions are the flags of `health`.
type healthOptions struct {
	client.Connection
	output *output.Flag
	watch  bool
}

func HealthCommand() *cobra.Command {
	o := &healthOptions{}
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Show whether the cluster works, and if not, why",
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
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.AddFlags(cmd)
	cmd.Flags().StringVarP(&o.Namespace, "namespace", "n", "", "show only what affects this `NAMESPACE`")
	const watchUsage = "print the health again whenever it changes, and reconnect if the server is lost"
	cmd.Flags().BoolVarP(&o.watch, "watch", "w", false, watchUsage)
	o.output = output.AddFlag(cmd)
	return cmd
}

func (o *healthOptions) run(cmd *cobra.Command) error {
	c, err := o.Open()
	if err != nil {
		return err
	}
	report, err := client.ReadHealth(cmd.Context(), c, o.Namespace)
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
		return command.ErrNegative
	}
	return err
}

// printHealth prints the output of `health`.
func printHealth(w io.Writer, report health.Report, now time.Time) error {
	p := &printer{w: w, now: now}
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
func (p *printer) recoveryPoints(points []health.RecoveryPoint) {
	var backedUp, withoutBackup []string
	for _, point := range points {
		name := point.Namespace + "/" + point.Claim
		if point.Backup == "" {
			withoutBackup = append(withoutBackup, name)
		} else {
			backedUp = append(backedUp, name+" ("+output.Ago(point.Time, p.now)+")")
		}
	}
	if len(backedUp) > 0 {
		p.note("Last restorable backups, oldest first: " + display.FirstFew(backedUp))
	}
	if len(withoutBackup) > 0 {
		p.note("Volumes without a restorable backup: " + display.FirstFew(withoutBackup))
	}
}

// splitSuspended separates the findings about subjects that were stopped on purpose. They are last in a report.
func splitSuspended(findings []health.Finding) (active, suspended []health.Finding) {
	i := slices.IndexFunc(findings, func(f health.Finding) bool { return f.State == health.Suspended })
	if i < 0 {
		return findings, nil
	}
	return findings[:i], findings[i:]
}

// stateLine prints a line such as "✗ Down for 5m: cause". rest is appended as it is.
func (p *printer) stateLine(state health.State, since time.Time, rest string) {
	mark, colour := "●", output.Yellow
	switch {
	case state == health.Healthy:
		mark, colour = "✓", output.Green
	case state.IsFailing():
		mark, colour = "✗", output.Red
	}
	label := output.OneLine(string(state))
	if !since.IsZero() {
		label += " for " + duration.HumanDuration(max(p.now.Sub(since), 0)) // the server's clock may be ahead
	}
	text := output.WrapIndented(label+rest, output.WidthOf(p.w), "  ")
	p.line(colour.Paint(p.w, mark) + " " + strings.Replace(text, label, output.Bold.Paint(p.w, label), 1))
}

// healthy prints the first line for a report in which nothing is wrong. It names the namespaces if there may be others.
func (p *printer) healthy(report health.Report) {
	switch len(report.Namespaces) {
	case 0:
		p.stateLine(report.State, report.Since, "")
	case 1:
		p.stateLine(report.State, report.Since, " in namespace "+output.OneLine(report.Namespaces[0]))
	default:
		p.stateLine(report.State, report.Since, " in namespaces "+output.OneLine(display.FirstFew(report.Namespaces)))
	}
}

// finding prints the state and cause of a finding, any lines that a container wrote, and what to do.
func (p *printer) finding(f health.Finding, written ...string) {
	p.stateLine(f.State, f.Since, ": "+output.OneLine(f.Cause))
	for _, line := range written {
		p.line(output.Faint.Paint(p.w, "  │ "+line))
	}
	if others := otherSubjects(f); len(others) > 0 {
		text := "Also affects " + output.OneLine(display.FirstFew(others))
		p.line("  " + output.WrapIndented(text, output.WidthOf(p.w), "  "))
	}
	if f.Command != "" {
		p.line("  Next: " + output.Cyan.Paint(p.w, output.OneLine(f.Command))) // not wrapped, so that it can be copied
	}
}

// otherSubjects returns the affected subjects that a finding's cause does not pass through. Hosts come first.
func otherSubjects(f health.Finding) []string {
	var hosts, others []string
	named := map[string]bool{} // a Compose service consists of several subjects
	for _, step := range f.Steps {
		named[f.NameOf(step.Ref)] = true
	}
	for _, ref := range f.Affected {
		switch name := f.NameOf(ref); {
		case named[name]:
		case ref.Host != "":
			hosts, named[name] = append(hosts, name), true
		default:
			others, named[name] = append(others, name), true
		}
	}
	return append(hosts, others...)
}

// moreFindings counts the findings that are not shown, by state.
func (p *printer) moreFindings(findings []health.Finding, command string) {
	if len(findings) > 0 {
		p.line(fmt.Sprintf("… and %d more (%s): `%s`", len(findings), health.CountByState(findings), command))
	}
}

// suspended names what was stopped on purpose, in one line.
func (p *printer) suspended(findings []health.Finding) {
	var names []string
	for _, f := range findings {
		names = append(names, f.NameOf(f.Root))
	}
	if len(names) > 0 {
		p.note("Suspended: " + display.FirstFew(names))
	}
}

// limits prints how far a report can be trusted.
func (p *printer) limits(report health.Report) {
	if report.Stale {
		p.note("This is the local state of one server, and may be stale.")
	}
	if len(report.Hidden) > 0 {
		p.note("Not checked, because you lack permission to list them: " + strings.Join(report.Hidden, ", ") + ".")
	}
}

func (p *printer) note(text string) {
	p.line(output.Faint.Paint(p.w, output.WrapIndented(output.OneLine(text), output.WidthOf(p.w), "  ")))
}
