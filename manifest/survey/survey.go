// Package survey says for each application of a tree whether it runs, and why not. `lint` and `init` print that. It
// rejects nothing. Start at Of.
package survey

import (
	"cmp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/resolve"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Survey is what a tree holds, even if it has problems.
type Survey struct {
	Applications []*Verdict       // sorted by ID
	Objects      []decode.Located // including invalid ones, and those of unknown kinds
	Rejected     []resolve.Rejected
	Omitted      []resolve.Omitted
	// Unopened holds the SealedSecrets if the tree declares no key for them.
	Unopened []decode.Located
	// Blockers lists what keeps applications and other objects from running.
	Blockers []Blocker
	// DatabaseSecrets lists what the operators of databases would create, as namespace/name.
	DatabaseSecrets []string
	// SkippedOwner is that of manifest.Objects.
	SkippedOwner func(decode.Identity) string
}

// Blocker is one reason why something does not run.
type Blocker struct {
	Verdict *Verdict  // nil outside of applications
	Object  source.ID // zero if it is about the whole application, or about a file
	Path    string    // the file, as problems show it
	Status  Status
	Reason  string
}

// Status says whether an application runs.
type Status string

// The statuses. If several apply to an application, the last one counts.
const (
	Runs           Status = "Runs"
	WaitsForFiles  Status = "WaitsForFiles" // a Compose project is valid, and starts once its node has certain files
	Unchecked      Status = "Unchecked"     // it depends on objects that are unknown
	NotFetched     Status = "NotFetched"    // a remote input is not available, so its objects are unknown
	NeedsSecret    Status = "NeedsSecret"
	NeedsVariables Status = "NeedsVariables" // a Compose project lacks a variable, or a file of them
	CannotRun      Status = "CannotRun"
	BuiltIn        Status = "BuiltIn"
	Skipped        Status = "Skipped" // by spec.skip
)

var statusOrder = []Status{
	Runs, WaitsForFiles, Unchecked, NotFetched, NeedsSecret, NeedsVariables, CannotRun, BuiltIn, Skipped,
}

// IsBlocked reports whether an application with this status is known not to run.
func (s Status) IsBlocked() bool { return s.Compare(Unchecked) > 0 && s.Compare(BuiltIn) < 0 }

// Compare orders statuses as they are declared.
func (s Status) Compare(other Status) int {
	return slices.Index(statusOrder, s) - slices.Index(statusOrder, other)
}

// Verdict says whether an application runs, and why not.
type Verdict struct {
	*source.Application
	Status  Status
	Reasons []string // distinct causes of Status
	Secrets []string // the reasons for NeedsSecret, whatever its Status
	// SecretNames lists the Secrets that its objects lack, as namespace/name.
	SecretNames []string
	Objects     int
	// FileMiddlewares are the middlewares that a project's labels name as NAME@file, and that no manifest declares.
	FileMiddlewares []string
	// UnbuildableImages are pulled, because their builds cannot work.
	UnbuildableImages []string
	// GuessedDatabases are the databases that nothing creates, and that it may use. They do not block it.
	GuessedDatabases []source.ID
	// IsGroup is set if the application only declares other applications, whose verdicts say everything.
	IsGroup bool
	// LacksRoute is set if one of its routes is skipped, or has a Gateway that is not served.
	LacksRoute bool

	Workloads int
	Children  []*Verdict
	// IsUnbuilt is set if problems keep its objects unknown.
	IsUnbuilt bool

	main *skip.Component // the skipped component that it is meant to install, or nil
}

// Raise records a reason for a status, unless a later status applies. v may be nil.
func (v *Verdict) Raise(status Status, reason string) {
	if v == nil {
		return
	}
	if status == NeedsSecret && reason != "" && !slices.Contains(v.Secrets, reason) {
		v.Secrets = append(v.Secrets, reason)
	}
	if status.Compare(v.Status) < 0 {
		return
	}
	if status != v.Status {
		v.Status, v.Reasons = status, nil
	}
	if reason != "" && !slices.Contains(v.Reasons, reason) {
		v.Reasons = append(v.Reasons, reason)
	}
}

// Surveyor gives the verdicts on a tree's applications.
type Surveyor struct {
	*Survey
	Written []decode.Located // see resolve.Result
	// Exists holds the valid objects, and the Secrets that controllers create.
	Exists map[decode.Identity]bool

	byID    map[source.ID]*Verdict
	byTitle map[string]Blocker // the Verdict and the Object, by the titles of objects and applications
}

// Block records why an object does not run.
func (s *Surveyor) Block(d decode.Located, status Status, reason string) {
	b := Blocker{Verdict: s.Of(d.Application), Object: d.Header().ID}
	if own := s.byID[b.Object]; own != nil {
		b = Blocker{Verdict: own}
	}
	b.Path, b.Status, b.Reason = d.Place().Path, status, reason
	s.add(b)
}

func (s *Surveyor) add(b Blocker) {
	b.Verdict.Raise(b.Status, b.Reason)
	if b.Status.IsBlocked() {
		s.Blockers = append(s.Blockers, b)
	}
}

// Lacks records that an object lacks a Secret. detail follows its name in the reason.
func (s *Surveyor) Lacks(d decode.Located, secret decode.Identity, detail string) {
	if v := s.Of(d.Application); v != nil {
		v.SecretNames = append(v.SecretNames, secret.String())
	}
	s.Block(d, NeedsSecret, secret.String()+detail)
}

// Of returns the verdict on an application. It returns nil if app is nil.
func (s *Surveyor) Of(app *source.Application) *Verdict {
	if app == nil {
		return nil
	}
	return s.byID[app.ID]
}

// Addon adds what the objects of a foreign tool lack or create. The checks do not report that as long as any
// application's objects are unknown.
type Addon func(*Surveyor)

// Of returns the survey of a tree that has these problems. hidden holds those that it would also have, if its
// unreadable parts declared nothing.
func Of(t manifest.Decoded, resolved *resolve.Result, problems, hidden []object.Problem, addons []Addon) *Survey {
	survey := &Survey{Objects: resolved.Declared, Omitted: resolved.Omitted, SkippedOwner: resolved.SkippedOwner}
	rejected := resolved.Rejected
	t = withCharts(t, survey, rejected)
	s := &Surveyor{Survey: survey, Written: resolved.Written, Exists: validObjects(survey.Objects, rejected)}
	s.index(t, rejected)
	s.addUnbuilt(t.Rendered)
	s.addMissingDatabases()
	s.addProblems(t.Rendered, problems)
	s.addHiddenProblems(hidden)
	s.addMissingDependencies()
	unknown := s.unknownNamespaces()
	for _, addon := range addons {
		addon(s)
	}
	s.addMissingSecrets(unknown)
	s.markBuiltIn(t.Rendered)
	s.addOmissions(t.Rendered)
	s.addProjectNotes(t.Rendered)
	s.addDroppedBuilds(resolved.DroppedBuilds)
	s.addRoutes()
	s.foldGroups()
	return survey
}

// index creates the verdicts, and counts the objects of each.
func (s *Surveyor) index(t manifest.Decoded, rejected []resolve.Rejected) {
	s.byID, s.byTitle = map[source.ID]*Verdict{}, map[string]Blocker{}
	for _, app := range t.Applications {
		if s.byID[app.ID] == nil {
			s.byID[app.ID] = &Verdict{Application: app, Status: Runs}
			s.Applications = append(s.Applications, s.byID[app.ID])
		}
	}
	for _, r := range rejected {
		s.Rejected = append(s.Rejected, r)
		s.byTitle[r.Title] = Blocker{Verdict: s.Of(r.Application), Object: r.ID}
	}
	for _, o := range s.Omitted {
		s.byTitle[o.ID.String()] = Blocker{Verdict: s.Of(o.Application), Object: o.ID}
	}
	for _, d := range s.Objects {
		for _, title := range d.Titles() {
			s.byTitle[title] = Blocker{Verdict: s.Of(d.Application), Object: d.Header().ID}
		}
		if v := s.Of(d.Application); v != nil {
			v.Objects++
			if spec, _ := object.PodSpec(d.Object); spec != nil {
				v.Workloads++
			}
		}
	}
	for _, v := range s.Applications {
		s.byTitle[v.ID.String()] = Blocker{Verdict: v}
		if parent := s.Of(v.Object.Owner); parent != nil {
			parent.Children = append(parent.Children, v)
		}
	}
}

func validObjects(all []decode.Located, rejected []resolve.Rejected) map[decode.Identity]bool {
	valid := map[decode.Identity]bool{}
	for _, d := range all {
		valid[d.ID] = true
	}
	for _, r := range rejected {
		delete(valid, decode.Identity{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name})
	}
	return valid
}

// unknownNamespaces returns the namespaces of the applications that could not be fetched.
func (s *Surveyor) unknownNamespaces() map[string]bool {
	unknown := map[string]bool{}
	for _, v := range s.Applications {
		if v.Status == NotFetched {
			unknown[cmp.Or(v.TargetNamespace, v.Namespace)] = true
		}
	}
	return unknown
}

// addMissingSecrets finds what the checks do not report as long as any application's objects are unknown.
func (s *Surveyor) addMissingSecrets(unknown map[string]bool) {
	for _, d := range s.Objects {
		for _, ref := range d.Facts.Refs {
			id := manifest.SecretID(d.ID.Namespace, ref.Name)
			if ref.Kind == "Secret" && !ref.Item && !s.Exists[id] && !unknown[id.Namespace] {
				s.Lacks(d, id, "")
			}
		}
	}
}

// foldGroups marks the applications that only declare others. An only child takes over its parent's verdict.
func (s *Surveyor) foldGroups() {
	for _, v := range s.Applications {
		if v.Workloads > 0 || len(v.Children) == 0 {
			continue
		}
		v.IsGroup = v.Status == Runs
		child := v.Children[0]
		if len(v.Children) == 1 && len(child.Children) == 0 && child.Status.Compare(BuiltIn) < 0 {
			v.IsGroup = true
			child.LacksRoute = child.LacksRoute || v.LacksRoute
			for _, reason := range v.Reasons {
				child.Raise(v.Status, reason)
			}
		}
	}
}
