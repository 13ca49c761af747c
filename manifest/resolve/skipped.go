package resolve

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Omitted is an object that is not deployed.
type Omitted struct {
	source.ID
	Application *source.Application
	Component   *skip.Component     // nil if spec.skip selects the object
	Declaration *decode.Declaration // nil if the object is invalid
}

// Rejected is an invalid object, which may have no declaration.
type Rejected struct {
	decode.Rejected
	Application *source.Application
	At          source.Place // its file
}

// skipper removes from a tree the objects that spec.skip selects, and those of known components.
type skipper struct {
	cluster  *decode.Located
	spec     object.ClusterSpec
	hasApps  bool
	ownChart string // the Chart.yaml at --path
	// installed holds the components whose workloads an application declares. The key nil stands for --path.
	installed map[*source.Application][]*skip.Component

	omitted  []Omitted
	unread   []*skip.Component         // those whose charts or bases were skipped
	matches  map[string][]string       // the titles of what each rule has selected, by its field
	first    map[string]object.Problem // the note on each component, by its name
	problems []object.Problem
}

// skipObjects removes the objects that are not deployed from in, with their problems.
func skipObjects(t manifest.Decoded, in *content) *skipper {
	s := &skipper{matches: map[string][]string{}, first: map[string]object.Problem{}}
	s.hasApps = slices.ContainsFunc(t.Applications, func(app *source.Application) bool { return !app.IsProject() })
	s.ownChart = path.Join(t.Prefix, source.ChartFile)
	if i := slices.IndexFunc(in.objects, func(d decode.Located) bool { return d.Kind.Singleton }); i >= 0 {
		cluster := in.objects[i]
		s.cluster, s.spec = &cluster, cluster.Object.(*object.Cluster).Spec
	}
	s.countSkipped(t)
	if !s.hasApps && len(s.spec.Skip) == 0 {
		return s
	}
	s.findInstalled(in.objects)
	dropped := map[string]bool{} // by title
	var candidates []decode.Located
	in.objects = slices.DeleteFunc(in.objects, func(d decode.Located) bool {
		c := s.componentOf(d)
		switch {
		case d.Kind.Singleton:
			return false
		case s.isSelected(d.Header().ID):
			s.omitted = append(s.omitted, Omitted{d.Header().ID, d.Application, nil, d.Declaration})
			dropped[d.Title()] = true
			return true
		case c != nil:
			candidates = append(candidates, d)
		}
		return c != nil
	})
	needed := undeclaredDependencies(in.objects)
	for _, d := range candidates {
		if needed[d.ID] && d.ID.Kind != "StorageClass" {
			in.objects = append(in.objects, d)
			continue
		}
		s.omit(Omitted{d.Header().ID, d.Application, s.componentOf(d), d.Declaration}, d.Place())
		dropped[d.Title()] = true
	}
	s.dropProblems(in, dropped)
	return s
}

// countSkipped records the applications, charts and bases that were skipped while the tree was read.
func (s *skipper) countSkipped(t manifest.Decoded) {
	for _, app := range t.Applications {
		if app.Skipped == nil {
			continue
		}
		if c := skip.ByName(app.Skipped.Subject); c != nil {
			s.checkGuard(c, app.ID, app.Object.Value.AppendJSON(nil), app.Object.Place(""))
		}
	}
	for _, r := range t.Rendered {
		for _, f := range r.Notes {
			if skip.IsRuleNote(f.Problem) && !isDeclaredItself(r.Application, s.spec) {
				title := cmp.Or(f.Problem.Object, f.Problem.Path)
				s.matches[f.Problem.Subject] = append(s.matches[f.Problem.Subject], title)
			}
			if c := skip.ByName(f.Problem.Subject); c != nil && !r.Application.IsProject() {
				s.unread = append(s.unread, c)
			}
		}
	}
}

// isDeclaredItself reports whether a rule selects the object of a skipped application, which is then counted.
func isDeclaredItself(app *source.Application, spec object.ClusterSpec) bool {
	return app != nil && app.Skipped != nil && !app.IsProject() &&
		slices.ContainsFunc(spec.Skip, func(rule object.SkipRule) bool { return skip.Matches(rule, app.Object.ID) })
}

// checkGuard reports a setting that restricts access, and would be lost with an ingress controller.
func (s *skipper) checkGuard(c *skip.Component, id source.ID, json []byte, at source.Place) {
	if setting := c.GuardSetting(json); setting != "" {
		const text = "%s is built in, but its setting %s may guard your sites and does not carry over: " +
			"guard each Ingress or route, then add {kind: %s, name: %s} to spec.skip in %s"
		p := at.Problem(object.CodeUnsupportedField, text, c.Name, setting, id.Kind, display.Shorten(id.Name),
			source.ClusterFile)
		p.Object = id.String()
		s.problems = append(s.problems, p)
	}
}

func (s *skipper) isSelected(id source.ID) bool {
	selected := false
	for i, rule := range s.spec.Skip {
		if skip.Matches(rule, id) {
			selected = true
			title := id.Kind + " " + decode.Identity{Namespace: id.Namespace, Name: id.Name}.String()
			s.matches[skip.RuleField(i)] = append(s.matches[skip.RuleField(i)], display.Shorten(title))
		}
	}
	return selected
}

func (s *skipper) findInstalled(all []decode.Located) {
	s.installed = map[*source.Application][]*skip.Component{}
	for _, d := range all {
		if c := s.runs(d); c != nil && !slices.Contains(s.installed[d.Application], c) {
			s.installed[d.Application] = append(s.installed[d.Application], c)
		}
	}
}

// mayOmit reports whether a component is skipped at this place. Plain manifests are deployed as they are, except for
// those of the tool whose applications the tree has. So is a chart that --path itself names.
func (s *skipper) mayOmit(c *skip.Component, app *source.Application) *skip.Component {
	isPlain := app == nil
	isOwnChart := !isPlain && app.Object.Owner == nil && slices.Contains(app.Object.MadeOf, s.ownChart)
	if c == nil || !s.hasApps || isPlain && !c.Tool || isOwnChart || app.IsProject() {
		return nil
	}
	return c
}

// runs returns the component that a workload runs, or nil.
func (s *skipper) runs(d decode.Located) *skip.Component {
	spec, _ := object.PodSpec(d.Object)
	if spec == nil || !s.hasApps {
		return nil
	}
	var found *skip.Component
	_ = slices.ContainsFunc(spec.Containers, func(c corev1.Container) bool {
		found = skip.ByImage(c.Image, d.Header().ID, d.Object.GetLabels(), s.spec)
		return found != nil
	})
	return s.mayOmit(found, d.Application)
}

// componentOf returns the skipped component that an object belongs to, or nil.
func (s *skipper) componentOf(d decode.Located) *skip.Component {
	switch o := d.Object.(type) {
	case *object.Definition:
		return s.mayOmit(skip.ByDefinition(o.Spec.Group, o.Spec.Names.Kind, s.spec), d.Application)
	case *storagev1.StorageClass:
		if provision.Provisioner(o.Provisioner) == "" {
			return s.mayOmit(skip.Storage(s.spec), d.Application)
		}
	}
	return cmp.Or(s.runs(d), s.componentByHeader(d.Header(), d.Application))
}

func (s *skipper) componentByHeader(h decode.Header, app *source.Application) *skip.Component {
	for _, c := range s.installed[app] {
		if c.Supports(h.ID, h.Labels) {
			return c
		}
	}
	if !s.hasApps || h.Group == "" || h.Group == "apps" {
		return nil
	}
	return skip.ByConfigKind(h.Group, h.Kind, s.spec)
}

func (s *skipper) omit(o Omitted, at source.Place) {
	s.omitted = append(s.omitted, o)
	if _, has := s.first[o.Component.Name]; !has {
		s.first[o.Component.Name] = *o.Component.Note(at)
	}
	if o.Declaration != nil && (o.Kind == "ConfigMap" || o.Declaration.Kind.Workload != nil) {
		s.checkGuard(o.Component, o.ID, o.Declaration.Declared, at)
	}
}

// dropProblems removes the problems of invalid objects that are not deployed. dropped holds the titles of the removed
// declarations.
func (s *skipper) dropProblems(in *content, dropped map[string]bool) {
	remains := false
	for _, r := range in.rejected {
		c := s.componentByHeader(r.Header, r.Application)
		switch {
		case dropped[r.Title]:
			continue
		case r.Title == "" || r.Group == object.GroupVersion.Group:
		case s.isSelected(r.ID):
			s.omitted = append(s.omitted, Omitted{ID: r.ID, Application: r.Application})
			dropped[r.Title] = true
		case c != nil:
			s.omit(Omitted{ID: r.ID, Application: r.Application, Component: c}, r.At)
			dropped[r.Title] = true
		}
		remains = remains || !dropped[r.Title]
	}
	in.rejected = slices.DeleteFunc(in.rejected, func(r Rejected) bool { return dropped[r.Title] })
	before := len(in.problems)
	in.problems = slices.DeleteFunc(in.problems, func(p object.Problem) bool {
		return p.Object != "" && dropped[p.Object] && p.Code != object.CodeSyntaxError
	})
	isListed := func(p object.Problem) bool { return p.Code != object.CodeTruncated }
	if !remains && len(in.problems) < before && !slices.ContainsFunc(in.problems, isListed) {
		in.problems = nil // those that a file's list omits belong to skipped objects too
	}
}

// ownerOf implements manifest.Objects.SkippedOwner.
func (s *skipper) ownerOf(id decode.Identity) string {
	for _, o := range s.omitted {
		switch {
		case o.Namespace != id.Namespace:
		case o.Component != nil && o.Kind == id.Kind && o.Name == id.Name:
			return o.Component.Name
		case (id.Kind == "Secret" || id.Kind == "Service") && slices.Contains(skip.DatabaseNames(o.ID), id.Name):
			return "the database " + o.ID.String()
		}
	}
	for _, c := range s.unread {
		if c.MayDeclare(id.Kind, id.Name) {
			return c.Name
		}
	}
	return ""
}

// componentNotes returns one note for each component whose objects are skipped.
func (s *skipper) componentNotes() (notes []object.Problem) {
	for _, name := range slices.Sorted(maps.Keys(s.first)) {
		notes = append(notes, s.first[name])
	}
	return notes
}

// ruleNotes returns one note for each entry of spec.skip, and for each unknown name in spec.deployAnyway.
func (s *skipper) ruleNotes(partial bool) (notes []object.Problem) {
	for i := range s.spec.Skip {
		field := skip.RuleField(i)
		if titles := s.matches[field]; len(titles) > 0 {
			notes = append(notes, s.cluster.RawFieldProblem(object.CodeSkipped, field, "%d skipped: %s",
				len(titles), display.Printable(display.ListSome(titles, 3, ", "))))
		} else if !partial {
			notes = append(notes, s.cluster.RawFieldProblem(object.CodeNoEffect, field, "matches nothing"))
		}
	}
	for i, name := range s.spec.DeployAnyway {
		if skip.ByName(name) == nil {
			field := fmt.Sprintf("spec.deployAnyway[%d]", i)
			notes = append(notes, s.cluster.RawFieldProblem(object.CodeNoEffect, field,
				"is not a known component: use the name in the note that says it is skipped"))
		}
	}
	return notes
}

// withoutRepeats removes further notes on skipped components, and the notes on what spec.skip selects.
func withoutRepeats(notes []object.Problem) []object.Problem {
	seen := map[string]bool{}
	return slices.DeleteFunc(notes, func(p object.Problem) bool {
		repeated := seen[p.Subject]
		seen[p.Subject] = skip.ByName(p.Subject) != nil
		return repeated || skip.IsRuleNote(p)
	})
}

// unitNotes returns the notes of all rendered units. It omits a note if any unit found the same location to be
// correct, because a shared component may have a patch that only some overlays need.
func unitNotes(built []manifest.Rendered) []object.Problem {
	locationOf := func(f source.Note) object.Problem {
		f.Problem.Message = ""
		return f.Problem
	}
	handled := map[object.Problem]bool{}
	for _, m := range built {
		for _, f := range m.Notes {
			handled[locationOf(f)] = handled[locationOf(f)] || f.Problem.Message == ""
		}
	}
	var found manifest.NoteGroups
	for _, m := range built {
		for _, f := range m.Notes {
			if !handled[locationOf(f)] {
				handled[locationOf(f)] = true
				found.Add(f.Cause, func() object.Problem { return f.Problem })
			}
		}
	}
	return found.Notes()
}
