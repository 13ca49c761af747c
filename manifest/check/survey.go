package check

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Survey is what a tree holds, even if it has problems.
type Survey struct {
	Applications []*Verdict       // sorted by ID
	Objects      []decode.Located // including invalid ones, and those of unknown kinds
	Rejected     []decode.Rejected
	Omitted      []Omitted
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
	NeedsBuild     Status = "NeedsBuild"     // a service of a Compose project has no image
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
	Secrets []string // the Secrets that it lacks, whatever its Status
	Objects int
	// FileMiddlewares are the middlewares that a project's labels name as NAME@file, and that no manifest declares.
	FileMiddlewares []string
	// IsGroup is set if the application only declares other applications, whose verdicts say everything.
	IsGroup bool

	workloads int
	children  []*Verdict
	main      *skip.Component // the skipped component that it is meant to install, or nil
}

func (v *Verdict) raise(status Status, reason string) {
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

// surveyor gives the verdicts on a tree's applications.
type surveyor struct {
	*Survey
	byID    map[source.ID]*Verdict
	byTitle map[string]*Verdict // by the titles of its objects, and by its own
}

func (s *surveyor) of(app *source.Application) *Verdict {
	if app == nil {
		return nil
	}
	return s.byID[app.ID]
}

// unopened returns the SealedSecrets in all, unless it has a key.
func unopened(all []decode.Located) (secrets []decode.Located) {
	for _, d := range all {
		if d.Sealed != nil {
			secrets = append(secrets, d)
		} else if sealed.IsKey(d.Object) {
			return nil
		}
	}
	return secrets
}

// judge fills in survey.Applications.
func (t Tree) judge(survey *Survey, rejected []rejectedObject, problems []object.Problem) {
	t = t.withCharts(survey, rejected)
	s := surveyor{Survey: survey, byID: map[source.ID]*Verdict{}, byTitle: map[string]*Verdict{}}
	for _, app := range t.Applications {
		if s.byID[app.ID] == nil {
			s.byID[app.ID] = &Verdict{Application: app, Status: Runs}
			s.Applications = append(s.Applications, s.byID[app.ID])
		}
	}
	for _, r := range rejected {
		s.Rejected = append(s.Rejected, r.Rejected)
		s.byTitle[r.Title] = s.of(r.application)
	}
	for _, d := range s.Objects {
		if v := s.of(d.Application); v != nil {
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
		if v.Object != nil && s.of(v.Object.Owner) != nil {
			parent := s.of(v.Object.Owner)
			parent.children = append(parent.children, v)
		}
	}
	s.addProblems(t.Rendered, problems)
	s.addMissingSecrets()
	s.addMissingMiddlewares()
	s.markBuiltIn(t.Rendered)
	s.addOmissions(t.Rendered)
	s.foldGroups()
}

func (s *surveyor) addProblems(rendered []Rendered, problems []object.Problem) {
	owners := map[object.Problem][]*Verdict{}
	for _, r := range rendered {
		for _, p := range r.Problems {
			if r.Application != nil {
				owners[p] = append(owners[p], s.of(r.Application))
			}
		}
	}
	for _, p := range problems {
		if p.Code == object.CodeMissingKey && owners[p] == nil { // one problem stands for all charts
			for _, r := range rendered {
				if r.NeedsKey != nil {
					owners[p] = append(owners[p], s.of(r.Application))
				}
			}
		}
		if owners[p] == nil {
			owners[p] = []*Verdict{s.byTitle[p.Object]}
		}
		for _, v := range owners[p] {
			v.raise(verdictOn(p))
		}
	}
}

// verdictOn returns what a problem means for its application.
func verdictOn(p object.Problem) (Status, string) {
	name, isSecret := strings.CutPrefix(p.Subject, "Secret ")
	switch sort, subject, _ := strings.Cut(p.Subject, " "); {
	case sort == "variable", sort == "file" && strings.Contains(path.Base(subject), "env"):
		return NeedsVariables, subject
	case sort == "build":
		return NeedsBuild, subject
	case p.Code == object.CodeUnavailable:
		return NotFetched, p.Subject
	case p.Code == object.CodeUndeclaredReference && isSecret:
		return NeedsSecret, name
	case p.Code == object.CodeUndeclaredReference && strings.HasPrefix(p.Object, "SealedSecret "):
		return NeedsSecret, "" // addMissingSecrets says why
	case p.Code == object.CodeMissingKey:
		return NeedsSecret, "the cluster's key"
	case strings.HasPrefix(p.Subject, "variable "):
		return CannotRun, p.Subject + " is not set"
	case p.Code == object.CodeUndeclaredReference && p.Subject != "":
		return CannotRun, p.Subject + " is not declared"
	case p.Code == object.CodeUnsupportedKind && p.Subject != "":
		return CannotRun, "kind " + p.Subject
	case p.Code == object.CodeTruncated:
		return Runs, ""
	}
	message, rest, _ := strings.Cut(p.Message, ": ")
	if address, _, _ := strings.Cut(message, " "); strings.Contains(address, "://") && rest != "" {
		cause, _, _ := strings.Cut(rest, ": ") // the address of a remote input alone explains nothing
		message += ": " + cause
	}
	if strings.HasPrefix(message, "services.") && rest != "" { // neither does the key of a Compose file
		cause, _, _ := strings.Cut(rest, ": ")
		message += ": " + cause
	}
	field, _, _ := strings.Cut(p.Field, "[")
	if !strings.Contains(p.Field, "/") { // it has no key such as that of an annotation
		field, _, _ = strings.Cut(p.Field[strings.LastIndexByte(p.Field, '.')+1:], "[")
	}
	if field != "" {
		message = field + ": " + message
	}
	return CannotRun, message
}

// addMissingSecrets finds what checkMissing does not report as long as any application's objects are unknown.
func (s *surveyor) addMissingSecrets() {
	declared, unknown := map[decode.Identity]bool{}, map[string]bool{}
	for _, d := range s.Objects {
		declared[d.ID] = true
	}
	for _, r := range s.Rejected {
		delete(declared, decode.Identity{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name})
	}
	for _, v := range s.Applications {
		if v.Status == NotFetched {
			unknown[cmp.Or(v.TargetNamespace, v.Namespace)] = true
		}
	}
	for _, d := range s.Objects {
		if c, ok := d.Object.(*object.ManagedCertificate); ok {
			declared[secretOf(c)] = true
		}
		if issuer := annotatedIssuer(d); issuer.Name != "" && declared[issuer] {
			for name := range tlsHosts(d.Object) {
				declared[decode.Identity{Kind: "Secret", Namespace: d.ID.Namespace, Name: name}] = true
			}
		}
		if e, ok := d.Object.(*object.ExternalSecret); ok {
			declared[decode.Identity{Kind: "Secret", Namespace: e.Namespace, Name: e.TargetName()}] = true
			ref := e.Spec.SecretStoreRef
			store := decode.Identity{Kind: cmp.Or(ref.Kind, object.SecretStoreKind), Name: ref.Name}
			if store.Kind == object.SecretStoreKind {
				store.Namespace = e.Namespace
			}
			if ref.Name != "" && !declared[store] {
				reason := fmt.Sprintf("%s/%s (store %s)", e.Namespace, e.TargetName(), ref.Name)
				s.of(d.Application).raise(NeedsSecret, reason)
			}
		}
	}
	for _, d := range s.Unopened {
		s.of(d.Application).raise(NeedsSecret, "the keys of Sealed Secrets")
	}
	for _, d := range s.Objects {
		for _, ref := range d.Facts.Refs {
			id := decode.Identity{Kind: ref.Kind, Namespace: d.ID.Namespace, Name: ref.Name}
			if ref.Kind == "Secret" && !ref.Item && !declared[id] && !unknown[id.Namespace] {
				s.of(d.Application).raise(NeedsSecret, id.String())
			}
		}
	}
}

// markBuiltIn finds the applications that are meant to install a built-in component. Among several components, the one
// with the application's name counts, or else the first.
func (s *surveyor) markBuiltIn(rendered []Rendered) {
	installs := func(v *Verdict, c *skip.Component) {
		if v != nil && c != nil && v.workloads+len(v.children) == 0 && (v.main == nil || c.Name == v.Name) {
			v.main = c
		}
	}
	for _, r := range rendered {
		for _, f := range r.Findings {
			installs(s.of(r.Application), skip.ByName(f.Note.Subject))
		}
	}
	for _, o := range s.Omitted {
		if o.Declaration != nil && o.Declaration.Kind.Workload != nil {
			installs(s.of(o.Application), o.Component)
		}
	}
	for _, v := range s.Applications {
		if v.isBuiltIn() && (v.Status == Runs || v.Status == NeedsSecret) {
			v.raise(BuiltIn, v.main.Name)
			for _, name := range v.Secrets {
				v.raise(BuiltIn, "needs "+name)
			}
		}
	}
}

// isBuiltIn reports whether the application is meant to install a built-in component.
func (v *Verdict) isBuiltIn() bool { return v.main != nil && !v.main.Operator }

// addOmissions accounts for what is skipped. If nothing of an application runs, that decides its status.
func (s *surveyor) addOmissions(rendered []Rendered) {
	add := func(v *Verdict, c *skip.Component, what string) {
		switch {
		case v == nil:
		case v.workloads > 0 || len(v.children) > 0:
			v.raise(Runs, "without "+what)
		case v.isBuiltIn() && (c == nil || c.Operator):
			if v.Status == BuiltIn {
				v.raise(BuiltIn, "without "+what)
			}
		case c == nil && v.Skipped != nil:
			v.raise(Skipped, "")
		case c == nil && v.Objects > 0:
			v.raise(Runs, "without "+what)
		case c == nil:
			v.raise(Skipped, what)
		case c.Operator:
			v.raise(CannotRun, c.Name+" writes to the API: "+c.Instead)
		case v.Status == Runs:
			v.raise(BuiltIn, c.Name)
		}
	}
	for _, r := range rendered {
		for _, f := range r.Findings {
			if c := skip.ByName(f.Note.Subject); c != nil {
				add(s.of(r.Application), c, c.Name)
			} else if isRuleNote(f.Note) {
				add(s.of(r.Application), nil, "what "+f.Note.Subject+" selects")
			}
		}
	}
	for _, o := range s.Omitted {
		if o.Component != nil {
			add(s.of(o.Application), o.Component, o.Component.Name)
			continue
		}
		switch v := s.of(o.Application); {
		case v == nil || source.IsToolKind(o.Group, o.Kind):
		case v.isBuiltIn() || o.Kind == "GrafanaDashboard" && v.Objects > 0:
			add(v, nil, o.Kind)
		case v.workloads+len(v.children) == 0 && decode.OperatorEffect(o.Group, o.Kind) != "":
			v.raise(CannotRun, o.Kind+" needs an operator")
		default:
			add(v, nil, o.Kind)
		}
	}
}

// foldGroups marks the applications that only declare others. An only child takes over its parent's verdict.
func (s *surveyor) foldGroups() {
	for _, v := range s.Applications {
		if v.workloads > 0 || len(v.children) == 0 {
			continue
		}
		v.IsGroup = v.Status == Runs
		child := v.children[0]
		if len(v.children) == 1 && len(child.children) == 0 && child.Status.Compare(BuiltIn) < 0 {
			v.IsGroup = true
			for _, reason := range v.Reasons {
				child.raise(v.Status, reason)
			}
		}
	}
}
