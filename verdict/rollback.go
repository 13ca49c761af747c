package verdict

import (
	"fmt"
	"slices"
)

// Objection is a reason against a rollback.
type Objection struct {
	Text    string
	Summary string // for readers who may not see the objects that Text names
	IsHarm  bool   // the rollback would make things worse; otherwise it may not help
}

func harmful(summary, format string, args ...any) *Objection {
	return &Objection{Text: fmt.Sprintf(format, args...), Summary: summary, IsHarm: true}
}

// decideRollback decides whether a commit that has failed is rolled back.
func (j *judge) decideRollback() {
	if !j.CanRollBack {
		return
	}
	v := &j.verdict
	doubt := j.doubtAboutAll()
	if doubt == "" && j.EqualsFallback {
		doubt = "a rollback would change no object"
	}
	if doubt != "" {
		v.Withheld = &Objection{Text: doubt, Summary: "a rollback may not repair the failure"}
	} else {
		v.Withheld = j.harm()
	}
	v.RollBack = v.Withheld == nil
}

// doubtAboutAll returns "" if at least one failure has no other explanation than the commit.
func (j *judge) doubtAboutAll() (why string) {
	for _, f := range j.failed {
		why = j.doubt(f)
		if why == "" {
			return ""
		}
	}
	return why
}

// harm returns how a rollback would make things worse (P18), or nil.
func (j *judge) harm() *Objection {
	const noFallback = "the commit before it has failed too"
	if j.FallbackHasFailed {
		return harmful(noFallback, noFallback)
	}
	if j.RestoreNeedsCommit {
		const restoring = "a restore is still reading from the backup target that this commit sets"
		return &Objection{Text: restoring, Summary: restoring}
	}
	reversals := j.facts.Reversals()
	isOutage := j.hasFailedToServe(reversals)
	for _, r := range reversals {
		if objection := j.harmTo(r, isOutage); objection != nil {
			if r.HowToShare != "" {
				objection.Text += "; if a volume holds only ordinary files, such as uploads, " + r.HowToShare
			}
			return objection
		}
	}
	return nil
}

func (j *judge) harmTo(r Reversal, isOutage bool) *Objection {
	const (
		newerData = "an old image would start on data that a newer one may have changed"
		migrating = "a container is still starting, and may be migrating its data"
		working   = "a workload that works would have to stop"
	)
	hasFailed := hasObject(j.failed, r.Workload)
	// A worker in the background is not worth leaving a site down for.
	mustGoOn := r.Works && !hasFailed && (r.Serves || !isOutage)
	wouldStop := mustGoOn && r.StopsFirst && !r.OldServes
	switch {
	case r.OldServes && hasFailed: // its new Pods have had their time
	case r.Upgraded != "" && !r.OldServes:
		const format = "the old image of %s would start on %s, which a newer image may have changed"
		return harmful(newerData, format, r.Name, r.Upgraded)
	case r.IsStarting && (r.CanWrite || r.HasConnected):
		return harmful(migrating, "%s is still starting, and may be migrating its data", r.Name)
	case wouldStop && r.WasDown:
		return harmful(working, "%s works, and its old version did not", r.Name)
	case wouldStop && (r.CanWrite || r.HasNewImage): // the old version may refuse a schema that has been migrated
		return harmful(working, "%s works, and would have to stop before its old version is seen to work", r.Name)
	}
	return nil
}

// hasFailedToServe reports whether something has failed that clients connect to.
func (j *judge) hasFailedToServe(reversals []Reversal) bool {
	isServer := func(r Reversal) bool { return r.Serves && hasObject(j.failed, r.Workload) }
	isService := func(f Fact) bool { return f.Subject.Kind == "Service" || f.Subject.Host != "" }
	return slices.ContainsFunc(reversals, isServer) || slices.ContainsFunc(j.failed, isService)
}
