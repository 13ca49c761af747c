package checks

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Judge returns the worst result of the named checks. Only the latest run of each workflow for the followed branch or
// its merge queue counts. Every job or workflow that a name covers must pass, except a variant that the CI system
// allows to fail. While an unfinished workflow may still add a job of that name, the commit waits.
func Judge(q Query, report Report) object.CheckResult {
	var results []object.CheckResult
	for _, name := range q.Names {
		result := judgeName(name, q.Branch, report)
		result.Check, result.Link = name, webLink(result.Link)
		results = append(results, result)
	}
	// A missing check may only be waiting for a pending one.
	worst := firstIn(results, object.CheckFailed, object.CheckSkipped, object.CheckPending, object.CheckMissing)
	return cmp.Or(worst, object.CheckResult{State: object.CheckPassed})
}

// firstIn returns a result with the first of the states that any result has, or the zero value.
func firstIn(results []object.CheckResult, states ...object.CheckState) object.CheckResult {
	for _, state := range states {
		if i := slices.IndexFunc(results, func(r object.CheckResult) bool { return r.State == state }); i >= 0 {
			return results[i]
		}
	}
	return object.CheckResult{}
}

// Counted returns the runs that count for the branch: the latest of each source.
func (b Branch) Counted(runs []Run) []Run {
	runs = slices.DeleteFunc(slices.Clone(runs), func(r Run) bool { return !b.has(r) })
	slices.SortFunc(runs, func(a, b Run) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(b.ID, a.ID))
	})
	return slices.CompactFunc(runs, func(a, b Run) bool { return a.Source == b.Source })
}

func (b Branch) has(run Run) bool { return run.Ref == "" || run.Ref == b.Name }

// judgeName ignores a skipped job if another of that name has run, as it does for another event. It ignores a variant
// that may fail if another has passed.
func judgeName(name string, branch Branch, report Report) object.CheckResult {
	var required, optional []object.CheckResult
	runs := branch.Counted(report.Runs)
	for _, run := range runs {
		if run.State != "" && covers(name, run.Workflow) {
			required = append(required, resultOf(name, run.Workflow, run.State, run.Link))
			continue
		}
		for _, job := range run.jobsCoveredBy(name) {
			result := resultOf(name, run.fullName(job), job.State, job.Link)
			isVariant := job.Name != name && run.fullName(job) != name
			switch {
			case isVariant && (job.MayFail || run.State == object.CheckPassed) && job.State != object.CheckPassed:
				optional = append(optional, result)
				continue
			case isVariant && job.State == object.CheckFailed && run.willEnd():
				result.State = object.CheckPending // only the run's result tells whether the variant may fail
			}
			required = append(required, result)
		}
	}
	result := cmp.Or(
		firstIn(required, object.CheckFailed, object.CheckPending, object.CheckPassed),
		firstIn(optional, object.CheckPending, object.CheckFailed),
		firstIn(slices.Concat(required, optional), object.CheckSkipped),
		object.CheckResult{State: object.CheckMissing, Detail: describeOthers(branch, report)},
	)
	if result.State == object.CheckPassed || result.State == object.CheckSkipped {
		return cmp.Or(awaitedRun(name, runs, branch.Counted(report.Deployed)), result)
	}
	return result
}

func resultOf(name, found string, state object.CheckState, link string) object.CheckResult {
	result := object.CheckResult{State: state, Link: link}
	if found != name {
		result.Detail = printable(found)
	}
	return result
}

func printable(name string) string { return display.OneLine(display.Shorten(name)) }

// variant matches what Git hosts append to the name of a job: its event or its place in a matrix, and then the job of a
// reusable workflow that it calls.
var variant = regexp.MustCompile(`^( \(.*\)| \d+/\d+|: \[.*\])?( / .*)?$`)

// covers reports whether a name in spec.checks covers the name of a job or a workflow.
func covers(name, found string) bool {
	rest, ok := strings.CutPrefix(found, name)
	return ok && variant.MatchString(rest)
}

func (r Run) fullName(job Job) string {
	if r.Workflow == "" {
		return job.Name
	}
	return r.Workflow + " / " + job.Name
}

func (r Run) jobsCoveredBy(name string) []Job {
	isOther := func(job Job) bool { return !covers(name, job.Name) && !covers(name, r.fullName(job)) }
	return slices.DeleteFunc(slices.Clone(r.Jobs), isOther)
}

// willEnd reports whether the run is unfinished, and can finish before the commit is deployed.
func (r Run) willEnd() bool { return r.State == object.CheckPending && !r.AwaitsCluster }

// awaitedRun returns a pending result if a run may still add a job that the name covers, or else the zero value.
// GitHub lists a job only once the jobs that it needs have ended.
func awaitedRun(name string, runs, deployed []Run) object.CheckResult {
	namesWorkflow := func(r Run) bool { return r.Workflow != "" && strings.HasPrefix(name, r.Workflow+" / ") }
	for _, run := range runs {
		isExcluded := !namesWorkflow(run) && slices.ContainsFunc(runs, namesWorkflow)
		if run.State == object.CheckPending && run.IsForPush && !isExcluded && run.mayAddJob(name, deployed) {
			detail := "the workflow " + printable(run.Workflow) + ", which may still start a job of that name"
			return object.CheckResult{State: object.CheckPending, Detail: detail, Link: run.Link}
		}
	}
	return object.CheckResult{}
}

// mayAddJob compares an unfinished run with that of the deployed commit. Without one, the run may add any job.
func (r Run) mayAddJob(name string, deployed []Run) bool {
	var earlier Run
	if i := slices.IndexFunc(deployed, func(d Run) bool { return d.Source == r.Source }); i >= 0 {
		earlier = deployed[i]
	}
	listed, expected := r.jobsCoveredBy(name), earlier.jobsCoveredBy(name)
	isAbsent := func(job Job) bool {
		return !slices.ContainsFunc(listed, func(j Job) bool { return j.Name == job.Name })
	}
	isEarlierComplete := earlier.State != object.CheckPending && len(earlier.Jobs) > 0
	switch {
	case len(listed) > 0:
		return r.willEnd() && slices.ContainsFunc(expected, isAbsent) // or the commit has removed a variant
	case len(expected) > 0:
		return true
	}
	return r.willEnd() && !isEarlierComplete
}

// describeOthers says what the Git host lists instead of a check.
func describeOthers(branch Branch, report Report) string {
	var others, refs []string
	for _, run := range report.Runs {
		if !branch.has(run) {
			refs = append(refs, printable(run.Ref))
			continue
		}
		if run.Workflow != "" {
			others = append(others, printable(run.Workflow))
		}
		for _, job := range run.Jobs {
			if !strings.HasPrefix(job.Name, "mainstay/") {
				others = append(others, printable(job.Name))
			}
		}
	}
	firstFew := func(all []string) string { return display.FirstFew(slices.Compact(slices.Sorted(slices.Values(all)))) }
	text := cmp.Or(firstFew(others), "none")
	if len(refs) > 0 {
		text += " for " + branch.Name + ", and runs for " + firstFew(refs) + " do not count"
	}
	if report.Denied != "" {
		text += "; the token may not read " + report.Denied
	}
	return text
}

// maxLink is the longest link that GitLab accepts in a commit status.
const maxLink = 255

// webLink returns a link if it is safe to show, and otherwise "". Anybody who may set a commit status chooses it.
func webLink(link string) string {
	u, err := url.Parse(link)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" {
		return ""
	}
	isPlain := !strings.ContainsFunc(u.String(), func(r rune) bool { return r <= ' ' || r > '~' })
	if !isPlain || u.User != nil || len(u.String()) > maxLink {
		return ""
	}
	return u.String()
}
