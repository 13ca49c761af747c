package overview

import (
	"maps"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
)

// The limits of the front page. They keep it small, however large or broken the cluster is.
const (
	maxHomeFindings     = 12 // of each state
	maxHomeHosts        = 12
	maxHomeApplications = 24
	maxAffected         = 8 // subjects of one finding in a list
	maxFindings         = 200
)

// Frame is the part of every response that the frame around the views shows.
type Frame struct {
	User    string       `json:"user"`
	Cluster string       `json:"cluster,omitempty"`
	State   health.State `json:"state,omitempty"` // "" if the user may see nothing that has a health
	Stale   bool         `json:"stale,omitempty"` // no quorum has confirmed the data
	// Failing counts the Degraded and Down subjects by kind.
	Failing map[string]int `json:"failing,omitempty"`
}

// Frame returns the frame for a user.
func (v *Viewer) Frame(user string) Frame {
	f := Frame{
		User:    user,
		Cluster: v.Report.Cluster,
		State:   v.Report.State,
		Stale:   v.Report.Stale,
		Failing: map[string]int{},
	}
	for check := range v.Checks.All() {
		isInternal := check.Subject.Kind == "Service" && check.ComposeName != "" && len(check.DependsOn) > 0
		if check.State.IsFailing() && v.shows(check.Subject) && check.Subject != health.AllBackups && !isInternal {
			f.Failing[check.Subject.Kind]++
		}
	}
	return f
}

// Findings is the user's health report, with only the first findings of each state.
type Findings struct {
	Health  health.Report `json:"health"`
	Omitted Counts        `json:"omittedFindings,omitempty"`
	// OmittedSubjects counts, by the ID of a finding, the subjects that were cut from its Affected.
	OmittedSubjects map[string]int `json:"omittedSubjects,omitempty"`
}

// Findings returns the view of all findings.
func (v *Viewer) Findings() Findings { return limitFindings(v.Report, maxFindings, maxAffected) }

// Finding returns the view of one finding. Its report has no findings if the problem is over, or hidden.
func (v *Viewer) Finding(id string) Findings {
	return limitFindings(v.reportWith(func(f *health.Finding) bool { return f.ID == id }), 1, maxFindings)
}

// reportWith returns the user's report with only some of its findings.
func (v *Viewer) reportWith(keep func(*health.Finding) bool) health.Report {
	report := v.Report
	report.Findings = slices.DeleteFunc(slices.Clone(report.Findings), func(f health.Finding) bool { return !keep(&f) })
	return report
}

func limitFindings(report health.Report, perState, subjects int) Findings {
	out := Findings{Health: report, Omitted: Counts{}, OmittedSubjects: map[string]int{}}
	out.Health.Findings = []health.Finding{}
	seen := Counts{}
	for _, f := range report.Findings {
		if seen[f.State]++; seen[f.State] > perState {
			out.Omitted[f.State]++
			continue
		}
		if len(f.Affected) > subjects {
			out.OmittedSubjects[f.ID] = len(f.Affected) - subjects
			f.ComposeNames = maps.Clone(f.ComposeNames)
			for _, omitted := range f.Affected[subjects:] {
				delete(f.ComposeNames, omitted.String())
			}
			f.Affected = f.Affected[:subjects]
		}
		out.Health.Findings = append(out.Health.Findings, f)
	}
	return out
}

// Home is the front page.
type Home struct {
	Findings
	Commits                        // only the newest one
	Hosts        List[Host]        `json:"hosts"`
	Applications List[Application] `json:"applications"`
	Workloads    Counts            `json:"workloads"`
	Nodes        Counts            `json:"nodes"`
	NoBackups    bool              `json:"noBackups,omitempty"` // the cluster has data, but makes no backups
}

// Home returns the front page. It reads no Pod that has a visible owner.
func (v *Viewer) Home() Home {
	apps := v.applications("")
	home := Home{
		Findings:     limitFindings(v.Report, maxHomeFindings, maxAffected),
		Commits:      v.commits(1),
		Hosts:        firstOf(onePerName(worstOf(v.hosts(""), math.MaxInt).Items), maxHomeHosts),
		Applications: firstOf(apps, maxHomeApplications),
		Workloads:    Counts{},
		Nodes:        Counts{},
		NoBackups:    v.lacksBackups(),
	}
	for _, app := range apps {
		for s, n := range app.Workloads {
			home.Workloads[s] += n
		}
	}
	for node := range list[*corev1.Node](v, "") {
		home.Nodes[v.Checks.StateOf(health.RefOf(node))]++
	}
	return home
}

// onePerName keeps the first Host of each name, without the details that the front page does not show.
func onePerName(hosts []Host) (unique []Host) {
	seen := map[string]bool{}
	for _, h := range hosts {
		if !seen[h.Host] {
			seen[h.Host], h.Paths = true, nil
			unique = append(unique, h)
		}
	}
	return unique
}
