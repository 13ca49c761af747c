package survey

import (
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// markBuiltIn finds the applications that are meant to install a built-in component. Among several components, the one
// with the application's name counts, or else the first.
func (s *Surveyor) markBuiltIn(rendered []manifest.Rendered) {
	installs := func(v *Verdict, c *skip.Component) {
		if v != nil && c != nil && v.Workloads+len(v.Children) == 0 && (v.main == nil || c.Name == v.Name) {
			v.main = c
		}
	}
	for _, r := range rendered {
		for _, f := range r.Notes {
			installs(s.Of(r.Application), skip.ByName(f.Problem.Subject))
		}
	}
	for _, o := range s.Omitted {
		if o.Declaration != nil && o.Declaration.Kind.Workload != nil {
			installs(s.Of(o.Application), o.Component)
		}
	}
	for _, v := range s.Applications {
		if v.isBuiltIn() && (v.Status.Compare(Unchecked) <= 0 || v.Status == NeedsSecret) {
			v.Raise(BuiltIn, v.main.Name)
			for _, name := range v.Secrets {
				v.Raise(BuiltIn, "needs "+name)
			}
		}
	}
}

// isBuiltIn reports whether the application is meant to install a built-in component.
func (v *Verdict) isBuiltIn() bool { return v.main != nil && !v.main.Operator }

// addOmissions accounts for what is skipped. If nothing of an application runs, that decides its status.
func (s *Surveyor) addOmissions(rendered []manifest.Rendered) {
	add := func(v *Verdict, c *skip.Component, what string) {
		switch {
		case v == nil:
		case v.Workloads > 0 || len(v.Children) > 0:
			v.Raise(Runs, "without "+what)
		case v.isBuiltIn() && (c == nil || c.Operator):
			if v.Status == BuiltIn {
				v.Raise(BuiltIn, "without "+what)
			}
		case c == nil && v.Skipped != nil:
			v.Raise(Skipped, "")
		case c == nil && v.Objects > 0:
			v.Raise(Runs, "without "+what)
		case c == nil:
			v.Raise(Skipped, what)
		case c.Operator:
			v.Raise(CannotRun, c.Name+" writes to the API: "+c.Instead)
		case v.Status == Runs:
			v.Raise(BuiltIn, c.Name)
		}
	}
	for _, r := range rendered {
		for _, f := range r.Notes {
			if c := skip.ByName(f.Problem.Subject); c != nil {
				add(s.Of(r.Application), c, c.Name)
			} else if skip.IsRuleNote(f.Problem) {
				add(s.Of(r.Application), nil, "what "+f.Problem.Subject+" selects")
			}
		}
	}
	for _, o := range s.Omitted {
		if o.Component != nil {
			add(s.Of(o.Application), o.Component, o.Component.Name)
			continue
		}
		isSupported := o.Declaration != nil && !o.Declaration.IsCandidate()
		switch v := s.Of(o.Application); {
		case v == nil || source.IsToolKind(o.Group, o.Kind):
		case v.isBuiltIn() || o.Kind == "GrafanaDashboard" && v.Objects > 0:
			add(v, nil, o.Kind)
		case v.Workloads+len(v.Children) == 0 && !isSupported && decode.OperatorEffect(o.Group, o.Kind) != "":
			v.Raise(CannotRun, o.Kind+" needs an operator")
		default:
			add(v, nil, o.Kind)
		}
	}
}
