package object

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
)

const (
	// RunRequestedAnnotation on a CronJob requests manual runs. It holds RFC 3339 times, separated by commas, and each
	// new time starts one Job. It is a list because a cluster applies only the last of several commits in a push.
	RunRequestedAnnotation = "mainstay.dev/run-requested"
	// runHandledAnnotation holds the newest request that the cluster has handled. Only newer requests count, so a
	// revert or a rollback starts nothing.
	runHandledAnnotation = "mainstay.dev/run-handled"

	// MaxRunRequests is how many times RunRequestedAnnotation may hold.
	MaxRunRequests = 10
	// RunRequestLifetime is how long a request is valid. It leaves time for the review of a pull request.
	RunRequestLifetime = 24 * time.Hour
	// RunRequestSkew is how far a user's clock may be ahead. A request that is further in the future waits.
	RunRequestSkew = 5 * time.Minute

	// A manual run's name ends in the seconds since 1970. Ten digits fit after the longest name of a CronJob, and
	// cannot be mistaken for the minutes of a scheduled run.
	minManualRun, maxManualRun = 1_000_000_000, 9_999_999_999
)

// ParseRunRequests returns the times in a value of RunRequestedAnnotation, oldest first, in whole seconds.
func ParseRunRequests(value string) ([]time.Time, error) {
	if strings.Count(value, ",") >= MaxRunRequests {
		return nil, fmt.Errorf("must have at most %d times", MaxRunRequests)
	}
	var requests []time.Time
	for text := range strings.SplitSeq(value, ",") {
		at, err := time.Parse(time.RFC3339, strings.TrimSpace(text))
		if err != nil || at.Unix() < minManualRun || at.Unix() > maxManualRun {
			return nil, fmt.Errorf("must be the current time, such as %q", "2030-01-31T12:00:00Z")
		}
		requests = append(requests, at.UTC().Truncate(time.Second))
	}
	slices.SortFunc(requests, time.Time.Compare)
	return slices.Compact(requests), nil
}

// PendingRunRequests returns the requests that the cluster has yet to handle, oldest first.
func PendingRunRequests(c *batchv1.CronJob) []time.Time {
	value, requested := c.Annotations[RunRequestedAnnotation]
	if !requested {
		return nil
	}
	requests, _ := ParseRunRequests(value) // validation rejects a malformed value
	handled := LastHandledRun(c)
	return slices.DeleteFunc(requests, func(at time.Time) bool { return !at.After(handled) })
}

// RunRequestExpired reports whether a request is too old to run. A request that is older than the cluster may have run
// before a rebuild. cluster may be nil.
func RunRequestExpired(request, now time.Time, cluster *Cluster) bool {
	return now.Sub(request) > RunRequestLifetime || cluster != nil && request.Before(cluster.CreationTimestamp.Time)
}

// LastHandledRun returns the time that WithRunHandled has recorded, or the zero time.
func LastHandledRun(c *batchv1.CronJob) time.Time {
	at, _ := time.Parse(time.RFC3339, c.Annotations[runHandledAnnotation]) // zero if there is none
	return at
}

// WithRunHandled returns a shallow copy of the CronJob in which a request, and all older ones, count as handled.
func WithRunHandled(c *batchv1.CronJob, request time.Time) *batchv1.CronJob {
	return WithAnnotation(c, runHandledAnnotation, request.UTC().Format(time.RFC3339))
}

// ManualRunName returns the name of the Job that a CronJob starts for a request.
func ManualRunName(cronJob string, request time.Time) string {
	return cronJob + "-" + strconv.FormatInt(request.Unix(), 10)
}

// IsManualRun reports whether a Job's name is a result of ManualRunName.
func IsManualRun(job string) bool {
	cronJob, at, ok := SplitCronRun(job)
	return ok && at.Unix() >= minManualRun && job == ManualRunName(cronJob, at)
}

// cronJobRequiredLevel keeps requests out of the store while there are older servers, which would ignore them.
func cronJobRequiredLevel(obj Object) int {
	_, requested := obj.GetAnnotations()[RunRequestedAnnotation]
	_, handled := obj.GetAnnotations()[runHandledAnnotation]
	if requested || handled {
		return HealthLevel
	}
	return 0
}
