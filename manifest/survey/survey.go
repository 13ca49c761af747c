// Package survey says for each application of a tree whether it runs, and why not. `lint` and `init` print that. It
// rejects nothing. Start at Of.
package survey

import (
	"cmp"
	"path"
	"slices"
	"strings"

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
	Rejected     []decode.Rejected
	Omitted      []resolve.Omitted
	// Unopened holds the SealedSecrets if the tree declares no key for them.
	Unopened []decode.Located
}

// Status says whether an application runs.
type Status string

// The statuses. If several apply to an application, the last one counts.
const (
	Runs           Status = "Runs"
	NotFetched     Status = "NotFetched" // a remote input is not available, so its objects are unknown
	NeedsSecret    Status = "NeedsSecret"
	NeedsVariables Status = "NeedsVariables" // a Compose project lacks a variable, or a file of them
	NeedsBuild     Status = "NeedsBuild"     // a service of a Compose project has no image in a registry
	CannotRun      Status = "CannotRun"
	BuiltIn        Status = "BuiltIn"
	Skipped        Status = "Skipped" // by spec.skip
)

var statusOrder = []Status{Runs, NotFetched, NeedsSecret, NeedsVariables, NeedsBuild, CannotRun, BuiltIn, Skipped}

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
	// IsGroup is set if the application only declares other applications, whose verdicts say everything.
	IsGroup bool

	workloads int
	children  []*Verdict
	main      *skip.Component // the skipped component that it is meant to install, or nil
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

// Lacks records a missing Secret. detail follows its name in the reason. v may be nil.
func (v *Verdict) Lacks(secret decode.Identity, detail string) {
	if v != nil {
		v.SecretNames = append(v.SecretNames, secret.String())
		v.Raise(NeedsSecret, secret.String()+detail)
	}
}

// Surveyor gives the verdicts on a tree's applications.
type Surveyor struct {
	*Survey
	Written []decode.Located // see resolve.Result
	// Exists holds the valid objects, and the Secrets that controllers create.
	Exists map[decode.Identity]bool

	byID    map[source.ID]*Verdict
	byTitle map[string]*Verdict // by the titles of its objects, and by its own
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

// Of returns the survey of a tree that has these problems.
func Of(t manifest.Decoded, resolved *resolve.Result, problems []object.Problem, addons []Addon) *Survey {
	survey, rejected := &Survey{Objects: resolved.Declared, Omitted: resolved.Omitted}, resolved.Rejected
	t = withCharts(t, survey, rejected)
	s := &Surveyor{Survey: survey, Written: resolved.Written, Exists: validObjects(survey.Objects, rejected)}
	s.byID, s.byTitle = map[source.ID]*Verdict{}, map[string]*Verdict{}
	for _, app := range t.Applications {
		if s.byID[app.ID] == nil {
			s.byID[app.ID] = &Verdict{Application: app, Status: Runs}
			s.Applications = append(s.Applications, s.byID[app.ID])
		}
	}
	for _, r := range rejected {
		s.Rejected = append(s.Rejected, r.Rejected)
		s.byTitle[r.Title] = s.Of(r.Application)
	}
	for _, d := range s.Objects {
		if v := s.Of(d.Application); v != nil {
			v.Objects++
			if spec, _ := object.PodSpec(d.Object); spec != nil {
				v.workloads++
			}
			for _, title := range d.Titles() {
				s.byTitle[title] = v
			}
		}
	}
	for _, v := range s.Applications {
		s.byTitle[v.ID.String()] = v
		if parent := s.Of(v.Object.Owner); parent != nil {
			parent.children = append(parent.children, v)
		}
	}
	s.addProblems(t.Rendered, problems)
	unknown := s.unknownNamespaces()
	for _, addon := range addons {
		addon(s)
	}
	s.addMissingSecrets(unknown)
	s.markBuiltIn(t.Rendered)
	s.addOmissions(t.Rendered)
	s.addProjectNotes(t.Rendered)
	s.foldGroups()
	return survey
}

func (s *Surveyor) addProblems(rendered []manifest.Rendered, problems []object.Problem) {
	owners := map[object.Problem][]*Verdict{}
	for _, r := range rendered {
		for _, p := range r.Problems {
			if r.Application != nil {
				owners[p] = append(owners[p], s.Of(r.Application))
			}
		}
	}
	for _, p := range problems {
		if p.Code == object.CodeMissingKey && owners[p] == nil { // one problem stands for all charts
			for _, r := range rendered {
				if r.NeedsKey != nil {
					owners[p] = append(owners[p], s.Of(r.Application))
				}
			}
		}
		if owners[p] == nil {
			owners[p] = []*Verdict{s.byTitle[p.Object]}
		}
		for _, v := range owners[p] {
			v.Raise(verdictOn(p))
		}
	}
}

// verdictOn returns what a problem means for its application.
func verdictOn(p object.Problem) (Status, string) {
	name, isSecret := strings.CutPrefix(p.Subject, "Secret ")
	switch sort, subject, _ := strings.Cut(p.Subject, " "); {
	case sort == "variable", sort == "file" && strings.Contains(path.Base(subject), "env"):
		return NeedsVariables, subject
	case sort == source.SubjectBuild:
		return NeedsBuild, subject
	case p.Code == object.CodeUnavailable:
		return NotFetched, p.Subject
	case p.Code == object.CodeUndeclaredReference && isSecret:
		return NeedsSecret, name
	case p.Code == object.CodeUndeclaredReference && strings.HasPrefix(p.Object, "SealedSecret "):
		return NeedsSecret, "" // addMissingSecrets says why
	case p.Code == object.CodeMissingKey:
		return NeedsSecret, "the cluster's key"
	case p.Code == object.CodeUndeclaredReference && p.Subject != "":
		return CannotRun, p.Subject + " is not declared"
	case p.Code == object.CodeUnsupportedKind && p.Subject != "":
		return CannotRun, "kind " + p.Subject
	case p.Code == object.CodeTruncated:
		return Runs, ""
	}
	message := p.Cause()
	field, _, _ := strings.Cut(p.Field, "[")
	if !strings.Contains(p.Field, "/") { // it has no key such as that of an annotation
		field, _, _ = strings.Cut(p.Field[strings.LastIndexByte(p.Field, '.')+1:], "[")
	}
	if field != "" {
		message = field + ": " + message
	}
	return CannotRun, message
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
				s.Of(d.Application).Lacks(id, "")
			}
		}
	}
}

// foldGroups marks the applications that only declare others. An only child takes over its parent's verdict.
func (s *Surveyor) foldGroups() {
	for _, v := range s.Applications {
		if v.workloads > 0 || len(v.children) == 0 {
			continue
		}
		v.IsGroup = v.Status == Runs
		child := v.children[0]
		if len(v.children) == 1 && len(child.children) == 0 && child.Status.Compare(BuiltIn) < 0 {
			v.IsGroup = true
			for _, reason := range v.Reasons {
				child.Raise(v.Status, reason)
			}
		}
	}
}
