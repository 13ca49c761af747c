package plan

import (
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The value of DeleteObjects is either a number of objects, or a list such as "2 services and 1 volume".
var (
	countSeparator = regexp.MustCompile(`,? and |, `)
	partCount      = regexp.MustCompile(`^(\d{1,9}) (service|volume|network|secret|config|object)s?$`)
)

// deletedCounts returns the kinds of parts that a trailer must count, or nil if it can only be a number of objects.
func deletedCounts(parts []object.PartCount) []object.PartCount {
	deleted := slices.DeleteFunc(slices.Clone(parts), func(c object.PartCount) bool {
		return c.Deleted == 0 || c.Kind == composeview.Project // its content says more
	})
	if !slices.ContainsFunc(deleted, func(c object.PartCount) bool { return c.Kind != otherKind }) {
		return nil
	}
	return deleted
}

// deletionValue returns the value of DeleteObjects that confirms a plan. Older servers read only numbers.
func (p *Plan) deletionValue(r state.Reader) string {
	deleted := deletedCounts(p.Parts())
	if deleted == nil || tables.Level(r) < object.SafeguardsLevel {
		return strconv.Itoa(p.Counts.Deleted)
	}
	return wording.Deleted(deleted)
}

// confirmsDeletions reports whether a message allows at least as many objects, or as many parts of each kind.
func (h *Hold) confirmsDeletions(message string) bool {
	allowed, deleted := allowedParts(message), deletedCounts(h.Parts)
	exceeds := func(c object.PartCount) bool { return int(c.Deleted) > allowed[c.Kind] }
	return allowedObjects(message) >= h.Deleted || deleted != nil && !slices.ContainsFunc(deleted, exceeds)
}

// AllowedDeletions returns how many workloads a commit message allows to be deleted, or 0 if the message has no
// DeleteObjects trailer.
func AllowedDeletions(message string) int {
	parts := allowedParts(message)
	return max(allowedObjects(message), parts[composeview.Service]+parts[otherKind])
}

func allowedObjects(message string) (limit int) {
	for _, value := range trailer.Values(DeleteObjects, message) {
		if n, err := strconv.ParseInt(value, 10, 32); err == nil {
			limit = max(limit, int(n))
		}
	}
	return limit
}

// allowedParts returns the limits by kind. It skips a value that has anything else, such as another cluster's name.
func allowedParts(message string) map[string]int {
	limits := map[string]int{}
	for _, value := range trailer.Values(DeleteObjects, message) {
		items := countSeparator.Split(value, -1)
		if slices.ContainsFunc(items, func(item string) bool { return !partCount.MatchString(item) }) {
			continue
		}
		for _, item := range items {
			match := partCount.FindStringSubmatch(item)
			n, _ := strconv.Atoi(match[1]) // it has only digits
			limits[match[2]] = max(limits[match[2]], n)
		}
	}
	return limits
}

// MayDeleteData reports whether the DeleteVolume trailers of a commit take effect. revision is the commit's Revision,
// and active is the active Revision; each is nil if there is none.
//
// The trailers take effect only once. The same claims may hold new data later, after the cluster is rebuilt from Git or
// the branch is reset to an old commit. Old Revisions are pruned, so a commit older than the active commit never
// deletes data.
func MayDeleteData(committed time.Time, revision, active *object.Revision) bool {
	if active == nil || committed.Before(active.Spec.CommitTime.Time) {
		return false
	}
	// The active revision may have been rejected under another --path.
	return revision == nil || revision.IsRejectedOrHeld() && revision.Name != active.Name
}

// StoppedWorkloads returns how many undeclared workloads a commit message allows a recovering cluster to stop.
func StoppedWorkloads(cluster *object.Cluster, message string) int {
	if asked := object.UndeclaredWorkloads(cluster); asked <= AllowedDeletions(message) {
		return asked
	}
	return 0
}
