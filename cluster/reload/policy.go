package reload

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// reloaderDomain ends the domain of each annotation of Stakater's Reloader. The domain may begin with a kind.
const reloaderDomain = "reloader.stakater.com/"

// rollPolicy says which changes of ConfigMaps and Secrets replace the Pods of a workload.
type rollPolicy struct {
	always   bool              // it has RollOnConfigAnnotation
	reloader map[string]string // the annotations that hold Reloader's, or nil
}

// IsEnabled reports whether some changes replace the Pods of a workload.
func IsEnabled(workload object.Object) bool {
	_, ok := rollPolicyOf(workload)
	return ok
}

// rollPolicyOf returns the policy of a workload. ok is false if no change replaces its Pods.
func rollPolicyOf(workload object.Object) (p rollPolicy, ok bool) {
	kind := object.KindOf(workload)
	if kind.Kind == "Job" { // Compose recreates a service whose variables change.
		return rollPolicy{always: true}, kind.Workload.Template(workload).Labels[object.ComposeProjectLabel] != ""
	}
	if !slices.Contains(object.RollingKinds(), kind.Kind) {
		return p, false
	}
	own, isSet := workload.GetAnnotations()[object.RollOnConfigAnnotation]
	if isSet {
		return rollPolicy{always: own == "true"}, own == "true"
	}
	// Reloader reads the template's annotations only if the workload has none of its own.
	for _, annotations := range []map[string]string{
		workload.GetAnnotations(),
		kind.Workload.Template(workload).Annotations,
	} {
		for key := range annotations {
			if _, name, ok := strings.Cut(key, reloaderDomain); ok && !strings.Contains(key, ".exclude.") &&
				slices.Contains([]string{"auto", "reload", "search"}, name) {
				return rollPolicy{reloader: annotations}, true
			}
		}
	}
	return p, false
}

// followsUsed reports whether the policy covers an object that the workload uses.
func (p rollPolicy) followsUsed(c Change) bool {
	if p.always {
		return true
	}
	isTrue := func(key string) bool {
		value, _ := strconv.ParseBool(p.reloader[key])
		return value
	}
	matches := isTrue(reloaderDomain+"search") && c.annotations[reloaderDomain+"match"] == "true"
	return !p.excludes(c) &&
		(matches || isTrue(reloaderDomain+"auto") || isTrue(strings.ToLower(c.kind)+"."+reloaderDomain+"auto"))
}

// names reports whether the policy lists an object, which the workload need not use.
func (p rollPolicy) names(c Change) bool {
	for pattern := range strings.SplitSeq(p.reloader[strings.ToLower(c.kind)+"."+reloaderDomain+"reload"], ",") {
		if matched, _ := regexp.MatchString("^(?:"+strings.TrimSpace(pattern)+")$", c.key.Name); matched {
			return !p.excludes(c)
		}
	}
	return false
}

func (p rollPolicy) excludes(c Change) bool {
	excluded := object.SplitList(p.reloader[strings.ToLower(c.kind)+"s.exclude."+reloaderDomain+"reload"])
	return c.annotations[reloaderDomain+"ignore"] == "true" || slices.Contains(excluded, c.key.Name)
}
