package backup

import (
	"cmp"
	"fmt"
	"time"

	"github.com/robfig/cron/v3"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// schedulesAnnotation holds the schedules from which the next runs of a Backup were computed.
const schedulesAnnotation = "mainstay.dev/schedules"

// clockCheckInterval is the longest time between two checks of the clock. Timers do not notice when it is adjusted.
const clockCheckInterval = time.Minute

// retryBackoff delays a run after a failure, but never beyond the next scheduled one.
var retryBackoff = backoff.Exponential{First: 15 * time.Second, Max: time.Hour}

// Ledger edits one Backup within a transaction: when its runs are due, and what came of them.
type Ledger struct {
	*object.Backup

	tx     *state.Txn
	now    time.Time
	stored *object.Backup // nil for a new Backup

	backups, verifications cron.Schedule // set by Schedule
}

// OpenLedger returns the Ledger of a Backup, which need not exist. A changed repository starts afresh.
func OpenLedger(tx *state.Txn, key state.Key, now time.Time) *Ledger {
	l := &Ledger{Backup: &object.Backup{}, tx: tx, now: now}
	l.Namespace, l.Name = key.Namespace, key.Name
	if stored, ok := state.Get[*object.Backup](tx, key); ok {
		l.stored, l.Backup = stored, stored.DeepCopy()
	}
	if spec := tables.Backups(tx); spec != nil {
		path := object.RepositoryPath(tables.Cluster(tx).Name, key.Namespace, key.Name)
		if repository := restic.Redact(restic.Join(spec.Repository, path)); l.Status.Repository != repository {
			l.Status = object.BackupStatus{Repository: repository, Discarded: l.Status.Discarded}
		}
	}
	return l
}

// Save writes the Backup, if it has changed.
func (l *Ledger) Save() {
	switch {
	case l.stored == nil:
		l.tx.Create(l.Backup)
	case !apiequality.Semantic.DeepEqual(l.stored, l.Backup):
		l.tx.Require(l.stored) // commits and nodes write parts of the status too
		l.tx.Update(l.Backup)
		l.tx.SetStatus(l.Backup)
	}
}

// Skip ends all runs. They resume with the next call of Schedule.
func (l *Ledger) Skip(why string) {
	l.Status.Skipped = why
	for _, taskType := range taskTypes {
		runs := l.runs(taskType)
		*runs = object.BackupRuns{LastSuccess: runs.LastSuccess, Snapshot: runs.Snapshot}
	}
}

// Schedule makes sure that the next runs for a history are set. schedule replaces that of spec.backups, unless it is
// "". The cluster must have spec.backups.
func (l *Ledger) Schedule(history, schedule string) (err error) {
	spec := tables.Backups(l.tx)
	schedule = cmp.Or(schedule, spec.Schedule, object.DefaultBackupSchedule)
	verifySchedule := cmp.Or(spec.VerifySchedule, object.DefaultVerifySchedule)
	if l.backups, err = kube.BackupSchedule(schedule, spec.TimeZone); err != nil {
		return fmt.Errorf("the schedule %w", err)
	}
	if l.verifications, err = kube.BackupSchedule(verifySchedule, spec.TimeZone); err != nil {
		return fmt.Errorf("the verifySchedule %w", err)
	}
	s := &l.Status
	if s.History != history {
		s.History = history
		s.Backup, s.Prune, s.Verify = object.BackupRuns{}, object.BackupRuns{}, object.BackupRuns{}
	}
	if s.Backup.Next == nil {
		s.Skipped = ""
	}
	schedules := fmt.Sprintf("%s; %s; %s", schedule, verifySchedule, cmp.Or(spec.TimeZone, "UTC"))
	if l.Annotations[schedulesAnnotation] != schedules {
		metav1.SetMetaDataAnnotation(&l.ObjectMeta, schedulesAnnotation, schedules)
		l.reschedule(&s.Backup, l.backups)
		l.reschedule(&s.Verify, l.verifications)
	}
	l.ensureNext(&s.Backup, l.backups)
	if s.Backup.LastSuccess != nil {
		l.ensureNext(&s.Verify, l.verifications)
	}
	return nil
}

// reschedule moves a run to a changed schedule, unless it is due or is a retry.
func (l *Ledger) reschedule(runs *object.BackupRuns, schedule cron.Schedule) {
	if runs.Next != nil && runs.Next.After(l.now) && runs.Failures == 0 {
		runs.Next = timeOf(schedule.Next(l.now))
	}
}

// ensureNext sets the next run if there is none, so that missed runs are made up once. It also corrects one that was
// set while the clock was ahead.
func (l *Ledger) ensureNext(runs *object.BackupRuns, schedule cron.Schedule) {
	if runs.Next == nil && runs.LastSuccess != nil {
		runs.Next = timeOf(schedule.Next(runs.LastSuccess.Time))
	}
	if latest := schedule.Next(l.now); runs.Next == nil || runs.Next.After(latest) {
		runs.Next = timeOf(latest)
	}
}

// StartFirstBackup makes a backup due, if none has been attempted for the history.
func (l *Ledger) StartFirstBackup() {
	runs := &l.Status.Backup
	if runs.LastSuccess == nil && runs.Failures == 0 && l.Status.Skipped == "" && runs.Next.After(l.now) {
		runs.Next = timeOf(l.now)
	}
}

// SetObstacle records why no run can start, or with "" that one can.
func (l *Ledger) SetObstacle(why string) {
	switch runs := &l.Status.Backup; {
	case why != "":
		runs.Error, runs.ErrorSince = why, cmp.Or(runs.ErrorSince, timeOf(l.now))
	case runs.Failures == 0:
		runs.Error, runs.ErrorSince = "", nil
	}
}

// taskTypes are the runs of a Backup. Of those that are due at the same time, the first goes first.
var taskTypes = []object.TaskType{object.TaskPrune, object.TaskBackup, object.TaskVerify}

func (l *Ledger) runs(taskType object.TaskType) *object.BackupRuns {
	switch taskType {
	case object.TaskPrune:
		return &l.Status.Prune
	case object.TaskVerify:
		return &l.Status.Verify
	}
	return &l.Status.Backup
}

// Due returns the run that has been due the longest. If none is due, it returns "" and when to ask again.
func (l *Ledger) Due() (due object.TaskType, wait time.Duration) {
	wait = clockCheckInterval
	for _, taskType := range taskTypes {
		if next := l.runs(taskType).Next; next != nil && next.Sub(l.now) < wait {
			due, wait = taskType, next.Sub(l.now)
		}
	}
	if wait > 0 {
		return "", wait
	}
	return due, 0
}

// Succeed records a run that has succeeded. Each backup is followed by pruning.
func (l *Ledger) Succeed(taskType object.TaskType, snapshot *object.BackupSnapshot) {
	*l.runs(taskType) = object.BackupRuns{Next: l.scheduled(taskType), LastSuccess: timeOf(l.now), Snapshot: snapshot}
	if taskType == object.TaskBackup {
		l.Status.Skipped, l.Status.Discarded = "", false
		l.Status.Prune.Next = cmp.Or(l.Status.Prune.Next, timeOf(l.now))
		l.ensureNext(&l.Status.Verify, l.verifications)
	}
}

// Fail records a run that has failed, and sets its retry.
func (l *Ledger) Fail(taskType object.TaskType, why string) {
	runs := l.runs(taskType)
	runs.Failures++
	runs.Error, runs.ErrorSince = why, cmp.Or(runs.ErrorSince, timeOf(l.now))
	l.retryAfter(taskType, retryBackoff.Delay(runs.Failures))
	if taskType == object.TaskBackup {
		l.Status.Skipped = ""
	}
}

// retryAfter sets the next run to after a delay, or to its scheduled time if that is earlier.
func (l *Ledger) retryAfter(taskType object.TaskType, delay time.Duration) {
	next := timeOf(l.now.Add(delay))
	if scheduled := l.scheduled(taskType); scheduled != nil && scheduled.Before(next) {
		next = scheduled
	}
	l.runs(taskType).Next = next
}

// scheduled returns the next scheduled time of a run. Pruning has none.
func (l *Ledger) scheduled(taskType object.TaskType) *metav1.Time {
	switch taskType {
	case object.TaskBackup:
		return timeOf(l.backups.Next(l.now))
	case object.TaskVerify:
		return timeOf(l.verifications.Next(l.now))
	}
	return nil
}

// timeOf returns a time as it is stored.
func timeOf(t time.Time) *metav1.Time { return &metav1.Time{Time: t.Truncate(time.Second)} }
