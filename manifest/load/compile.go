package load

import (
	"cmp"
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/addon/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/check"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/resolve"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// result is a tree after the last stage.
type result struct {
	Objects  []decode.Located // in no particular order
	Problems []object.Problem // sorted by position
	Notes    []object.Problem
	// Doubtful holds the problems and notes that placeholders may have caused. They are not in the other lists.
	Doubtful []object.Problem

	resolved *resolve.Result
	surveys  []survey.Addon
	survey   *survey.Survey
}

// stages are the steps after decoding, including those of the addons.
type stages struct {
	resolver resolve.Resolver
	checks   []check.Check
	surveys  []survey.Addon
}

func (l *Loader) stagesFor(t manifest.Decoded) (s stages) {
	s.resolver.KeepsStages = l.Survey
	s.resolver.Rules = celrules.NewProcess(cmp.Or(l.Program, child.Self), cmp.Or(l.ruleTime, celrules.MaxTime))
	s.checks = check.Checks()
	if l.Server != nil {
		s.checks = append(s.checks, l.Server.checkHosts)
	}
	if !l.Part {
		s.checks = append(s.checks, check.Previews(cmp.Or(l.Server, &Server{}).NoPreviews))
	}
	if l.Recorded == nil { // recorded declarations do not name their releases
		s.checks = append(s.checks, check.HookPhases)
	}
	var unseal sealed.Unseal
	if t.IsDecrypted {
		unseal = l.unseal
	}
	for _, a := range addons(unseal) {
		s.resolver.Addons = append(s.resolver.Addons, a.resolve)
		if a.check != nil {
			s.checks = append(s.checks, a.check)
		}
		if a.survey != nil {
			s.surveys = append(s.surveys, a.survey)
		}
	}
	return s
}

// compile resolves and checks a decoded tree. An error means that the tree could not be checked.
func (l *Loader) compile(ctx context.Context, t manifest.Decoded) (*result, error) {
	t.Partial = l.Part
	r, err := l.check(ctx, t)
	if err != nil {
		return nil, err
	}
	if err := r.applyPolicies(ctx, t, l.Policies()); err != nil {
		return nil, err
	}
	if l.Survey {
		hidden, err := l.hiddenProblems(ctx, t, r)
		if err != nil {
			return nil, err
		}
		r.survey = survey.Of(t, r.resolved, r.Problems, hidden, r.surveys)
	}
	if t.IsDecrypted && len(r.Problems) == 0 {
		r.rejectPlaceholders()
	}
	return r, nil
}

// check runs the stages before the policies.
func (l *Loader) check(ctx context.Context, t manifest.Decoded) (*result, error) {
	stages := l.stagesFor(t)
	resolved, err := stages.resolver.Run(ctx, t)
	if err != nil {
		return nil, err
	}
	report := runChecks(stages.checks, resolved.Objects)
	r := &result{
		Objects:  resolved.Everything(),
		Problems: append(report.Problems, resolved.Problems...),
		Notes:    append(report.Notes, resolved.Notes...),
		resolved: resolved,
		surveys:  stages.surveys,
	}
	r.setAside(resolved.Certain)
	r.Problems = t.WithoutWaived(manifest.SortProblems(r.Problems))
	return r, nil
}

// runChecks runs checks concurrently, and returns what they find in their order.
func runChecks(checks []check.Check, objects manifest.Objects) (all manifest.Report) {
	reports := make([]manifest.Report, len(checks))
	inParallel(len(checks), len(checks), func(i int) {
		reports[i] = runCheck(checks[i], objects)
	})
	for _, report := range reports {
		all.Reject(report.Problems...)
		all.Note(report.Notes...)
	}
	return all
}

// runCheck turns a panic into a problem, because nothing else could recover it.
func runCheck(check check.Check, objects manifest.Objects) (report manifest.Report) {
	defer func() {
		if reason := recover(); reason != nil {
			report.Reject(source.StartOf(".").Problem(object.CodeInternalError, source.BugMessage, reason))
		}
	}()
	c := &manifest.Compilation{Objects: objects}
	check(c)
	return c.Report
}

// rejectPlaceholders reports the first object of a decrypted tree that still has a placeholder.
func (r *result) rejectPlaceholders() {
	if i := slices.IndexFunc(r.Objects, hasPlaceholders); i >= 0 {
		d := r.Objects[i]
		r.Problems = append(r.Problems, d.ProblemAt(object.CodeDecryptionFailed, d.Pos, "",
			"uses a value from a Secret that cannot be decrypted: encrypt that Secret with `mainstay secret encrypt`"))
	}
}

// publish puts the problems and notes into the form that leaves the loader.
func (r *result) publish() {
	for _, list := range [][]object.Problem{r.Problems, r.Notes} {
		for i := range list {
			list[i].Unverified, list[i].Prefixed = false, false
		}
	}
	r.useComposeTerms()
}

func (s *Server) checkHosts(c *manifest.Compilation) {
	if s.UIHost != "" {
		check.ReservedHost(c, s.UIHost, "the web UI", "--ui-url")
	}
	if s.WebhookHost != "" && s.WebhookHost != s.UIHost {
		check.ReservedHost(c, s.WebhookHost, "the Git host's webhook", "--forge-webhook-url")
	}
}
