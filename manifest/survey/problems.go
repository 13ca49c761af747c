package survey

import (
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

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
		if p.Code == object.CodeInvalidFile && owners[p] == nil {
			owners[p] = s.readersOf(rendered, p.Path)
		}
		b := s.blockerOf(p)
		if owners[p] == nil {
			owners[p] = []*Verdict{b.Verdict}
		}
		for _, b.Verdict = range owners[p] {
			s.add(b)
		}
	}
}

// readersOf returns the applications that read a SOPS file.
func (s *Surveyor) readersOf(rendered []manifest.Rendered, name string) (readers []*Verdict) {
	isFile := func(f source.EncryptedFile) bool { return f.Path == name }
	for _, r := range rendered {
		if r.Application != nil && slices.ContainsFunc(r.Encrypted, isFile) {
			readers = append(readers, s.Of(r.Application))
		}
	}
	return readers
}

func (s *Surveyor) blockerOf(p object.Problem) Blocker {
	b := s.byTitle[p.Object]
	b.Path = p.Path
	b.Status, b.Reason = VerdictOn(p)
	return b
}

// addUnbuilt marks the applications whose objects are unknown.
func (s *Surveyor) addUnbuilt(rendered []manifest.Rendered) {
	for _, r := range rendered {
		switch v := s.Of(r.Application); {
		case v == nil:
		case r.HasFailed(), r.Count() == 0 && len(r.Problems) > 0 && len(r.Rejected) == 0:
			v.IsUnbuilt = true
		case r.Unparsed.All:
			v.Raise(Unchecked, "its chart needs encrypted values")
		}
	}
}

// addHiddenProblems accounts for the checks that other problems have turned off.
func (s *Surveyor) addHiddenProblems(hidden []object.Problem) {
	for _, p := range hidden {
		b := s.blockerOf(p)
		if p.Code == object.CodeUndeclaredReference || p.Code == object.CodeInvalidReference {
			b.Status = Unchecked // an unbuilt application may declare what is missing
			if p.Subject != "" {
				b.Reason = p.Subject + " is not among the known objects"
			}
		}
		if p.Object != "" {
			s.add(b)
		}
	}
}

// addMissingDependencies finds what the checks of dependsOn do not report as long as any application has problems.
func (s *Surveyor) addMissingDependencies() {
	for _, v := range s.Applications {
		for _, d := range v.DependsOn {
			if s.byID[d.ID] == nil && v.Skipped == nil {
				v.Raise(Unchecked, "depends on the unknown "+d.ID.String())
			}
		}
	}
}

// VerdictOn returns what a problem means for its application.
func VerdictOn(p object.Problem) (Status, string) {
	name, isSecret := strings.CutPrefix(p.Subject, "Secret ")
	switch sort, subject, _ := strings.Cut(p.Subject, " "); {
	case sort == "variable", sort == "file" && strings.Contains(path.Base(subject), "env"):
		return NeedsVariables, subject
	case p.Code == object.CodeUnavailable:
		return NotFetched, p.Subject
	case p.Code == object.CodeUndeclaredReference && isSecret:
		return NeedsSecret, name
	case p.Code == object.CodeUndeclaredReference && strings.HasPrefix(p.Object, "SealedSecret "):
		return NeedsSecret, "" // addMissingSecrets says why
	case p.Field == "spec.secretStoreRef.name" && p.Code != object.CodeInvalidReference:
		return NeedsSecret, "" // the addon says which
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
