package drill

import (
	"cmp"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// survey reports how far the recovery has come. It ignores the health of all but workloads: a drill has no routers and
// makes no backups, and all its claims have lost their newest writes.
func (w *watcher) survey(r state.Reader, checks *health.Checks) *Report {
	report := &Report{Commit: commitItem(r), Took: w.elapsed(), Differences: *w.differences.Load()}
	for b := range state.List[*object.Build](r, "") {
		if b.Spec.RetiredAt == nil {
			report.Images = append(report.Images, buildItem(b))
		}
	}
	for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
		if !provision.IsEphemeral(claim) {
			report.Claims = append(report.Claims, claimItem(r, claim, w.transfers[state.KeyOf(claim)]))
		}
	}
	for source := range state.List[*object.Source](r, "") {
		kind, key, known := plan.DeclaredObject(source)
		if known && (kind.Workload != nil || kind.Resource == object.KindFor[*corev1.Pod]().Resource) {
			report.Workloads = append(report.Workloads, workloadItem(r, checks, kind, key))
		}
	}
	slices.SortFunc(report.Workloads, func(a, b Item) int { return cmp.Compare(a.Name, b.Name) })
	return report
}

func commitItem(r state.Reader) Item {
	item := Item{Name: "repository"}
	cluster := tables.Cluster(r)
	if revisions := timeline.Of("", slices.Collect(state.List[*object.Revision](r, ""))); len(revisions) > 0 {
		revision := revisions[0]
		commit := fmt.Sprintf("commit %s of cluster %s", revision.Name, cluster.Name)
		if !revision.IsRejectedOrHeld() {
			for _, pin := range tables.LatestRevision(r).Spec.Pins {
				if pin.IsMissing() {
					return missingProjectItem(r, pin.Name())
				}
				commit += fmt.Sprintf(", %s at %s", pin.Name(), display.ShortCommit(pin.Commit))
			}
			return item.with(Back, commit)
		}
		for _, problem := range revision.Status.Problems {
			item.Details = append(item.Details, problem.Text())
		}
		return item.with(Missing, commit+" is rejected")
	}
	switch {
	case state.Len[*corev1.Node](r) == 0:
		return item.with(Waiting, "waiting for this machine's node to start")
	case cluster.Status.Waiting != nil:
		return item.with(Waiting, cluster.Status.Waiting.String())
	}
	return item.with(Waiting, cmp.Or(cluster.Status.Error, "reading the manifests"))
}

func missingProjectItem(r state.Reader, project string) Item {
	item, status := Item{Name: "repository"}, tables.StatusOf(r, project)
	head, _ := tables.RevisionOf(r, project, status.Head)
	if head == nil {
		return item.with(Waiting, "waiting for "+project+": "+cmp.Or(status.Error, "reading its repository"))
	}
	for _, problem := range head.Status.Problems {
		item.Details = append(item.Details, problem.Text())
	}
	return item.with(Missing, "commit "+display.ShortCommit(status.Head)+" of "+project+" is rejected")
}

func buildItem(b *object.Build) Item {
	item := Item{Name: "the build of " + builds.Name(b).String()}
	switch {
	case b.Status.Phase == object.BuildFailed:
		item.Details = builds.OutputLines(b)
		return item.withCause(Missing, builds.Describe(b))
	case b.Status.Phase == object.BuildRunning:
		item.deadline = buildTimeout
	case b.Status.Phase == object.BuildSucceeded && b.Spec.Reason == object.BuildAdopted:
		return item.with(Skipped, "this machine has its image already")
	case b.Status.Phase == object.BuildSucceeded:
		return item.with(Back, "succeeded")
	}
	return item.withCause(Waiting, builds.Describe(b))
}

// claimItem describes a claim. transfer is its last one, and may be nil.
func claimItem(r state.Reader, claim *corev1.PersistentVolumeClaim, transfer *object.VolumeTask) Item {
	item := Item{Name: nameOf(claim)}
	running := tables.Transfer(r, state.KeyOf(claim))
	skipped := volumes.BackupSkipped(r, claim)
	switch {
	case running != nil && volumes.TaskObstacle(running) != "":
		return item.with(Waiting, "not restored: "+volumes.TaskObstacle(running))
	case running != nil:
		return item.with(Waiting, fmt.Sprintf("restoring, %d%%", running.Percent()))
	case volumes.AwaitedData(r, claim) != "":
		return item.with(Waiting, "waiting for its restore to start")
	case transfer != nil && transfer.Spec.Type == object.TaskClone:
		return item.with(Back, "copied from its dataSource")
	case transfer != nil && transfer.Status.Snapshot != nil:
		item.Backup = transfer.Status.Snapshot
		return item.with(Back, "restored")
	case tables.Backups(r) == nil && claim.Annotations[object.BackupAnnotation] != "false":
		return item.with(Missing, "empty, because "+skipped)
	case skipped != "":
		return item.with(Skipped, "empty, because "+skipped)
	}
	return item.with(Missing, "empty, because the target has no backup of it")
}

func workloadItem(r state.Reader, checks *health.Checks, kind object.Kind, key state.Key) Item {
	subject := health.Ref{Kind: kind.Kind, Namespace: key.Namespace, Name: key.Name}
	item := Item{Name: subject.String()}
	obj, exists := state.GetKind(r, kind, key) // a TTL deletes a finished Job
	if exists {
		item.deadline = tables.DeadlineOf(r, obj)
		item.Name = nameOf(obj)
		if reason := obj.GetAnnotations()[skippedAnnotation]; reason != "" {
			return item.with(Skipped, reason)
		}
	}
	isJob := kind.Resource == object.KindFor[*batchv1.Job]().Resource
	isFinished := isJob && tables.ResultOf(r, tables.JobSource(r, key)) != nil
	finding, hasProblem := checks.Explain(subject, nil)
	switch {
	case !hasProblem && isFinished:
		return item.with(Back, "succeeded")
	case !hasProblem:
		return item.with(Back, "ready")
	case finding.State == health.Suspended:
		return item.withCause(Skipped, finding.Cause)
	case isFinished, hasFailedBuild(r, key.Namespace):
		return item.withCause(Missing, finding.Cause)
	}
	return item.withCause(Waiting, finding.Cause)
}

// hasFailedBuild reports whether the workloads of a namespace wait for an image that will not come.
func hasFailedBuild(r state.Reader, namespace string) bool {
	return slices.ContainsFunc(builds.Awaited(r, namespace), func(w builds.Wait) bool {
		return w.Build != nil && w.Build.Status.Phase == object.BuildFailed
	})
}
