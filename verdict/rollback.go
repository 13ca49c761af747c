package verdict

import (
	"fmt"
	"slices"
)

// decideRollback decides whether a commit that has failed is rolled back.
func (j *judge) decideRollback() {
	if !j.CanRollBack {
		return
	}
	v := &j.verdict
	v.Withheld = j.doubtAboutAll()
	if v.Withheld == "" {
		v.Withheld = j.harm()
		v.WouldHarm = v.Withheld != ""
	}
	v.RollBack = v.Withheld == ""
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

// harm returns how a rollback would make things worse (P18), or "".
func (j *judge) harm() string {
	if j.FallbackHasFailed {
		return "the commit before it has failed too"
	}
	reversals := j.facts.Reversals()
	isOutage := j.hasFailedToServe(reversals)
	for _, r := range reversals {
		// The old version may refuse a schema that the new one has migrated.
		isNewVersion := r.CanWrite || r.HasNewImage
		// A worker in the background is not worth leaving a site down for.
		mustGoOn := r.Works && !hasObject(j.failed, r.Workload) && (r.Serves || !isOutage)
		switch {
		case r.UpgradedVolume != "":
			const format = "the old image of %s would start on %s, which a newer image may have changed"
			return fmt.Sprintf(format, r.Name, r.UpgradedVolume)
		case r.CanWrite && r.IsStarting:
			return fmt.Sprintf("%s is still starting, and may be migrating its data", r.Name)
		case mustGoOn && r.StopsFirst && r.WasDown:
			return fmt.Sprintf("%s works, and its old version did not", r.Name)
		case mustGoOn && r.StopsFirst && isNewVersion:
			return fmt.Sprintf("%s works, and would have to stop before its old version is seen to work", r.Name)
		}
	}
	return ""
}

// hasFailedToServe reports whether something has failed that clients connect to.
func (j *judge) hasFailedToServe(reversals []Reversal) bool {
	isServer := func(r Reversal) bool { return r.Serves && hasObject(j.failed, r.Workload) }
	isService := func(f Fact) bool { return f.Subject.Kind == "Service" || f.Subject.Host != "" }
	return slices.ContainsFunc(reversals, isServer) || slices.ContainsFunc(j.failed, isService)
}
