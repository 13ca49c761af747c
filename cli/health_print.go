package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// splitSuspended separates the findings about subjects that were stopped on purpose. They are last in a report.
func splitSuspended(findings []health.Finding) (active, suspended []health.Finding) {
	i := slices.IndexFunc(findings, func(f health.Finding) bool { return f.State == health.Suspended })
	if i < 0 {
		return findings, nil
	}
	return findings[:i], findings[i:]
}

// stateLine prints a line such as "✗ Down for 5m: cause". rest is appended as it is.
func (p *statusPrinter) stateLine(state health.State, since time.Time, rest string) {
	mark, colour := "●", yellow
	switch {
	case state == health.Healthy:
		mark, colour = "✓", green
	case state.IsFailing():
		mark, colour = "✗", red
	}
	label := oneLine(string(state))
	if !since.IsZero() {
		label += " for " + duration.HumanDuration(max(p.now.Sub(since), 0)) // the server's clock may be ahead
	}
	text := wrapIndented(label+rest, widthOf(p.w), "  ")
	p.line(colour.paint(p.w, mark) + " " + strings.Replace(text, label, bold.paint(p.w, label), 1))
}

// healthy prints the first line for a report in which nothing is wrong. It names the namespaces if there may be others.
func (p *statusPrinter) healthy(report health.Report) {
	switch len(report.Namespaces) {
	case 0:
		p.stateLine(report.State, report.Since, "")
	case 1:
		p.stateLine(report.State, report.Since, " in namespace "+oneLine(report.Namespaces[0]))
	default:
		p.stateLine(report.State, report.Since, " in namespaces "+oneLine(object.FirstFew(report.Namespaces)))
	}
}

// finding prints the state and cause of a finding, any lines that a container wrote, and what to do.
func (p *statusPrinter) finding(f health.Finding, output ...string) {
	p.stateLine(f.State, f.Since, ": "+oneLine(f.Cause))
	for _, line := range output {
		p.line(faint.paint(p.w, "  │ "+line))
	}
	if others := otherSubjects(f); len(others) > 0 {
		p.line("  " + wrapIndented("Also affects "+oneLine(object.FirstFew(others)), widthOf(p.w), "  "))
	}
	if f.Command != "" {
		p.line("  Next: " + cyan.paint(p.w, oneLine(f.Command))) // not wrapped, so that it can be copied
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
func (p *statusPrinter) moreFindings(findings []health.Finding, command string) {
	if len(findings) > 0 {
		p.line(fmt.Sprintf("… and %d more (%s): `%s`", len(findings), health.CountByState(findings), command))
	}
}

// suspended names what was stopped on purpose, in one line.
func (p *statusPrinter) suspended(findings []health.Finding) {
	var names []string
	for _, f := range findings {
		names = append(names, f.NameOf(f.Root))
	}
	if len(names) > 0 {
		p.note("Suspended: " + object.FirstFew(names))
	}
}

// limits prints how far a report can be trusted.
func (p *statusPrinter) limits(report health.Report) {
	if report.Stale {
		p.note("This is the local state of one server, and may be stale.")
	}
	if len(report.Hidden) > 0 {
		p.note("Not checked, because you lack permission to list them: " + strings.Join(report.Hidden, ", ") + ".")
	}
}

func (p *statusPrinter) note(text string) {
	p.line(faint.paint(p.w, wrapIndented(oneLine(text), widthOf(p.w), "  ")))
}
