package status

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

// shownStatusFindings is how many findings `status` begins with.
const shownStatusFindings = 5

// statusCommandLine is the command of findings whose details `status` shows.
const statusCommandLine = "mainstay status"

// readOptionalHealth is like ReadHealth, but returns nil if the server is too old or the user may read nothing.
func readOptionalHealth(ctx context.Context, c *client.Client, namespace string) (*health.Report, error) {
	report, err := client.ReadHealth(client.WithOptionalReads(ctx), c, namespace)
	switch {
	case errors.Is(err, client.ErrHealthUnsupported), client.IsForbidden(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &report, nil
}

// addHealth adds the health of what the status covers. report is about all that the user may read, and may be nil.
func (s *Status) addHealth(ctx context.Context, c *client.Client, report *health.Report) (err error) {
	s.Health = report
	if report != nil && s.Namespace != "" && !slices.Equal(report.Namespaces, []string{s.Namespace}) {
		s.Health, err = readOptionalHealth(ctx, c, s.Namespace)
	}
	if report != nil && report.Stale && s.NoQuorum == "" {
		s.setNoQuorum("the server cannot confirm that its state is current")
	}
	return err
}

// isFailing reports whether something is down or degraded now. Advisory findings do not count.
func (s Status) isFailing() bool {
	return s.Health != nil && slices.ContainsFunc(s.Health.Findings, func(f health.Finding) bool {
		return f.State.IsFailing() && !f.Advisory
	})
}

// forbidsGreen is like isFailing, but also counts a subject that stays Down until it has stopped flapping.
func (s Status) forbidsGreen() bool {
	return s.isFailing() || s.Health != nil && s.Health.State == health.Down
}

// failingFindings returns the findings that `status` prints, and those for which it has no room. The verdict on the
// head commit has a line of its own, so a finding about that commit is omitted unless it is the worst.
func (s Status) failingFindings() (shown, more []health.Finding) {
	if s.Health == nil {
		return nil, nil
	}
	var all []health.Finding
	for i, f := range s.Health.Findings {
		if f.State.IsFailing() && (i == 0 || !isAboutCommit(f)) {
			all = append(all, f)
		}
	}
	n := min(len(all), shownStatusFindings)
	return all[:n], all[n:]
}

func isAboutCommit(f health.Finding) bool {
	return f.Root.Kind == object.KindFor[*object.Revision]().Kind
}

// health prints the first lines of `status`, and remembers the findings so that no later section repeats them.
func (p *printer) health(s Status) {
	if s.Health == nil {
		return
	}
	switch report := s.Health; {
	case report.State == health.Healthy:
		p.healthy(*report)
	case report.State.IsFailing():
	case len(s.NotReady) > 0 || report.Command == statusCommandLine: // later lines have the cause
		p.stateLine(report.State, report.Since, "")
	default:
		p.stateLine(report.State, report.Since, ": "+output.OneLine(report.Cause))
	}
	shown, more := s.failingFindings()
	p.findings = shown
	for _, f := range shown {
		if f.Command == statusCommandLine {
			f.Command = ""
		}
		p.finding(f, p.outputOf(s.NotReady, f.Root)...)
	}
	p.moreFindings(more, "mainstay health")
}

// outputOf returns what the failing container or probe of a workload wrote. Findings never contain that.
func (p *printer) outputOf(workloads []Workload, subject health.Ref) []string {
	i := slices.IndexFunc(workloads, func(w Workload) bool { return w.ref() == subject })
	if i < 0 {
		return nil
	}
	w := workloads[i]
	isPrinted := slices.ContainsFunc(p.findings, func(f health.Finding) bool {
		return slices.ContainsFunc(f.Steps, func(step health.Step) bool { return step.Text == w.output })
	})
	if len(w.LogTail) == 0 && w.output != "" && !isPrinted {
		return []string{w.output}
	}
	return w.LogTail
}

// withoutRepeats returns s without the problems that the printed findings describe.
func (p *printer) withoutRepeats(s Status) Status {
	s.NotReady = without(s.NotReady, func(w Workload) bool { return p.explained(w.ref()) && !w.why.MayStillRun })
	s.Nodes.NotReady = without(s.Nodes.NotReady, func(n NodeIssue) bool {
		return p.found(health.Ref{Kind: "Node", Name: n.Name}, n.code)
	})
	s.Services = without(s.Services, func(issue Issue) bool {
		return p.found(issue.ref("Service"), health.ReasonNotExposed)
	})
	s.Secrets = without(s.Secrets, func(issue Issue) bool {
		return p.found(issue.ref("ExternalSecret"), health.ReasonRefreshFailed)
	})
	s.Servers = without(s.Servers, func(m quorum.Member) bool {
		return !m.Reachable && p.explained(health.Ref{Kind: "Server", Name: m.Name})
	})
	s.Volumes = p.withoutExplainedClaims(s.Volumes, s.Transfers)
	for _, f := range p.findings {
		switch f.Reason {
		case health.ReasonRepositoryUnreadable:
			s.Repository.Error = ""
		case health.ReasonRepositoryNearlyFull:
			s.Repository.Warning = ""
		}
	}
	return s
}

func (p *printer) withoutExplainedClaims(all *VolumeSummary, transfers []Transfer) *VolumeSummary {
	if all == nil {
		return nil
	}
	hasFinding := func(claim, reason string) bool {
		return slices.ContainsFunc(p.findings, func(f health.Finding) bool {
			return f.Reason == reason && f.Root.Namespace+"/"+f.Root.Name == claim
		})
	}
	rest := *all
	rest.Missing = without(all.Missing, func(v health.MissingVolume) bool {
		isRestoring := slices.ContainsFunc(transfers, func(t Transfer) bool { return t.Claim == v.Claim })
		return isRestoring || hasFinding(v.Claim, health.ReasonVolumeMissing)
	})
	rest.Oversized = without(all.Oversized, func(v plan.OversizedClaim) bool {
		return hasFinding(v.Claim, health.ReasonVolumeOversized)
	})
	return &rest
}

func (w Workload) ref() health.Ref {
	return health.Ref{Kind: w.Kind, Namespace: w.Namespace, Name: w.Name}
}

// explained reports whether a finding that was printed affects a subject.
func (p *printer) explained(subject health.Ref) bool {
	return slices.ContainsFunc(p.findings, func(f health.Finding) bool { return slices.Contains(f.Affected, subject) })
}

// found reports whether a finding that was printed has this root and reason.
func (p *printer) found(root health.Ref, reason string) bool {
	return slices.ContainsFunc(p.findings, func(f health.Finding) bool { return f.Root == root && f.Reason == reason })
}

// reasonOf describes a symptom in a row that names its object.
func reasonOf(s *health.Symptom) string {
	if s.Advisory && s.Detail != "" { // the message of a warning does not say what it is about
		return output.OneLine(s.Summary + ": " + s.Detail)
	}
	return output.OneLine(cmp.Or(s.Detail, s.Summary))
}
