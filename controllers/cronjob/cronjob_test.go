package cronjob

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

var key = state.Key{Namespace: "default", Name: "backup"}

// fixture is a cluster with one CronJob. The test plays the Job controller and the clock.
type fixture struct {
	t     *testing.T
	store *state.Store
	now   time.Time
	again time.Duration // what the last reconciliation returned
}

func at(text string) time.Time {
	parsed, err := time.Parse(time.RFC3339, text)
	if err != nil {
		panic(err)
	}
	return parsed
}

func cronJobOf(spec batchv1.CronJobSpec) *batchv1.CronJob {
	spec.JobTemplate.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main", Image: "backup:1"}}
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}, Spec: spec}
	kube.Default(cron)
	return cron
}

func createdAt(t *testing.T, now time.Time, spec batchv1.CronJobSpec) *fixture {
	w := &fixture{t: t, now: now}
	w.store = statetest.Run(t, state.New(statetest.Schema(), func() time.Time { return w.now }), cronJobOf(spec))
	w.sync()
	return w
}

// hourly returns a fixture at 00:30 with a CronJob that is due at every full hour.
func hourly(t *testing.T, spec batchv1.CronJobSpec) *fixture {
	spec.Schedule = "0 * * * *"
	return createdAt(t, at("2030-01-01T00:30:00Z"), spec)
}

func (w *fixture) reconcile(tx *state.Txn) {
	var err error
	if w.again, err = Controller().Reconcile(tx, key, w.now); err != nil {
		w.t.Fatal(err)
	}
}

// sync reconciles twice. The second time must change nothing.
func (w *fixture) sync() {
	w.t.Helper()
	if first := statetest.Update(w.t, w.store, w.reconcile); statetest.Update(w.t, w.store, w.reconcile) != first {
		w.t.Fatal("the controller never becomes idle")
	}
}

func (w *fixture) wait(d time.Duration) {
	w.t.Helper()
	w.now = w.now.Add(d)
	w.sync()
}

func (w *fixture) cron() *batchv1.CronJob {
	cron, _ := state.Get[*batchv1.CronJob](w.store.View(), key)
	return cron
}

func (w *fixture) jobs() []*batchv1.Job {
	return slices.Collect(state.List[*batchv1.Job](w.store.View(), ""))
}

// finish finishes all running Jobs.
func (w *fixture) finish(outcome batchv1.JobConditionType) {
	w.t.Helper()
	statetest.Update(w.t, w.store, func(tx *state.Txn) {
		for _, job := range slices.DeleteFunc(w.jobs(), object.JobFinished) {
			job = job.DeepCopy()
			job.Status.Conditions = []batchv1.JobCondition{{Type: outcome, Status: corev1.ConditionTrue}}
			if outcome == batchv1.JobComplete {
				job.Status.CompletionTime = &metav1.Time{Time: w.now}
			}
			tx.SetStatus(job)
		}
	})
	w.sync()
}

// wantJobs compares the times of day for which Jobs exist, as their annotations state them.
func (w *fixture) wantJobs(want string) {
	w.t.Helper()
	var got []string
	for _, job := range w.jobs() {
		got = append(got, at(job.Annotations[batchv1.CronJobScheduledTimestampAnnotation]).Format("15:04"))
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("at %s there are Jobs for %v, want %s", w.now, got, want)
	}
}

func (w *fixture) mustHaveEvents(reason string, want int32) {
	w.t.Helper()
	got := int32(0)
	for e := range state.List[*corev1.Event](w.store.View(), "") {
		if e.Reason == reason {
			got += e.Count
		}
	}
	if got != want {
		w.t.Errorf("%d Events %s, want %d", got, reason, want)
	}
}

func TestCronJobStartsOnTimeAndAllowsOverlap(t *testing.T) {
	spec := batchv1.CronJobSpec{}
	spec.JobTemplate.Labels = map[string]string{"team": "data"}
	w := hourly(t, spec)
	w.wait(30*time.Minute - time.Second)
	if w.wantJobs(""); w.again != time.Second {
		t.Errorf("the controller wakes up in %s, want 1s", w.again)
	}
	w.wait(time.Second)
	w.wait(time.Hour)
	w.wantJobs("01:00 02:00")
	job, status := w.jobs()[0], w.cron().Status
	if job.Name != "backup-31557660" || job.Labels["team"] != "data" || *job.Spec.BackoffLimit != 6 ||
		!metav1.IsControlledBy(job, w.cron()) {
		t.Errorf("the first Job is %+v", job)
	}
	if len(status.Active) != 2 || !status.LastScheduleTime.Time.Equal(w.now) || status.LastSuccessfulTime != nil {
		t.Errorf("the status is %+v", status)
	}
}

func TestCronJobForbidWaitsForActiveJob(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{ConcurrencyPolicy: batchv1.ForbidConcurrent})
	for range 3 {
		w.wait(time.Hour)
	}
	w.wantJobs("01:00")
	w.mustHaveEvents("JobAlreadyActive", 2)
	w.finish(batchv1.JobComplete)
	w.wantJobs("01:00 03:00")
}

func TestCronJobReplaceDeletesActiveJob(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{ConcurrencyPolicy: batchv1.ReplaceConcurrent})
	w.wait(time.Hour)
	w.finish(batchv1.JobComplete)
	w.wait(time.Hour)
	w.wait(time.Hour)
	if w.wantJobs("01:00 03:00"); len(w.cron().Status.Active) != 1 {
		t.Errorf("active Jobs: %v", w.cron().Status.Active)
	}
}

func TestCronJobSuspend(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{Suspend: new(true)})
	w.wait(3 * time.Hour)
	w.wantJobs("")
	resumed := w.cron().DeepCopy()
	resumed.Spec.Suspend = new(false)
	statetest.Update(t, w.store, func(tx *state.Txn) { tx.Update(resumed) })
	w.sync()
	w.wantJobs("03:00")
}

func TestCronJobHistoryLimit(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{SuccessfulJobsHistoryLimit: new(int32(2))})
	for _, outcome := range []batchv1.JobConditionType{"Complete", "Failed", "Complete", "Complete", "Failed"} {
		w.wait(time.Hour)
		w.finish(outcome)
	}
	w.wantJobs("03:00 04:00 05:00")
	w.mustHaveEvents("SawCompletedJob", 5)
	if status := w.cron().Status; !status.LastSuccessfulTime.Time.Equal(w.now.Add(-time.Hour)) || status.Active != nil {
		t.Errorf("the status is %+v", status)
	}
}

func TestCronJobMissedSchedules(t *testing.T) {
	for name, tc := range map[string]struct {
		outage           time.Duration // how long the outage lasts, starting at 00:30
		deadline         *int64
		want             string
		skipped, tooMany int32
	}{
		"only the newest starts":  {outage: 3 * time.Hour, want: "03:00"},
		"at the deadline":         {outage: 3 * time.Hour, deadline: new(int64(1800)), want: "03:00"},
		"after the deadline":      {outage: 3 * time.Hour, deadline: new(int64(1799)), skipped: 1},
		"no delay allowed":        {outage: 30*time.Minute + time.Millisecond, deadline: new(int64(0)), want: "01:00"},
		"100 are not too many":    {outage: 100 * time.Hour, want: "04:00"},
		"101 are too many":        {outage: 101 * time.Hour, want: "05:00", tooMany: 1},
		"few within the deadline": {outage: 101 * time.Hour, deadline: new(int64(7200)), want: "05:00"},
		"fifty years":             {outage: 50 * 365 * 24 * time.Hour, want: "00:00", tooMany: 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := hourly(t, batchv1.CronJobSpec{StartingDeadlineSeconds: tc.deadline})
			w.wait(tc.outage)
			w.wantJobs(tc.want)
			w.mustHaveEvents("MissSchedule", tc.skipped)
			w.mustHaveEvents("TooManyMissedTimes", tc.tooMany)
		})
	}
}

func TestCronJobTimeZonesAndDST(t *testing.T) {
	const spring, autumn = "2030-03-30T22:00:00Z", "2030-10-26T22:00:00Z" // Berlin's clocks change at 01:00 UTC
	berlin := new("Europe/Berlin")
	for name, tc := range map[string]struct {
		from, schedule string
		zone           *string
		want           string // within five hours
	}{
		"UTC by default":   {"2030-01-01T05:00:00+05:00", "0 1,6 * * *", nil, "01:00"},
		"an odd offset":    {"2030-01-01T00:00:00Z", "0 6 * * *", new("Asia/Kathmandu"), "06:00"},
		"a skipped time":   {spring, "30 2 * * *", berlin, ""},
		"hourly in spring": {spring, "30 * * * *", berlin, "23:30 00:30 01:30 03:30 04:30"},
		"a repeated time":  {autumn, "30 2 * * *", berlin, "02:30 02:30"},
		"hourly in autumn": {autumn, "30 * * * *", berlin, "00:30 01:30 02:30 02:30 03:30"},
		"an interval":      {spring, "@every 100m", berlin, "00:40 03:20 05:00"},
		"February 30":      {spring, "0 0 30 2 *", nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := createdAt(t, at(tc.from), batchv1.CronJobSpec{Schedule: tc.schedule, TimeZone: tc.zone})
			for range 10 {
				w.wait(30 * time.Minute)
			}
			w.wantJobs(tc.want)
		})
	}
}

func TestCronJobMostRecentScheduleTime(t *testing.T) {
	since := at("2030-10-20T10:17:31Z")
	for _, text := range []string{"* * * * *", "0,1,59 9-16 * * 1-5", "30 2 * * *", "0 0 1 * *", "@every 7m"} {
		spec := batchv1.CronJobSpec{Schedule: text, TimeZone: new("Europe/Berlin")}
		schedule, err := cronspec.Schedule(cronJobOf(spec))
		if err != nil {
			t.Fatal(err)
		}
		want, next := time.Time{}, schedule.Next(since)
		for now := since; now.Sub(since) < 14*24*time.Hour; now = now.Add(47*time.Minute + 29*time.Second) {
			for ; !next.After(now); next = schedule.Next(next) {
				want = next
			}
			if got, _ := mostRecentScheduleTime(schedule, since, now); !got.Equal(want) {
				t.Fatalf("%q at %s: got %s, want %s", text, now, got, want)
			}
		}
	}
}

func TestCronJobRepeatsNoRunAfterClockRollback(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{SuccessfulJobsHistoryLimit: new(int32(0))})
	w.wait(3 * time.Hour)
	w.finish(batchv1.JobComplete)
	w.wait(-2 * time.Hour)
	for range 2 {
		if w.wait(time.Hour); w.again != clockCheckInterval {
			t.Errorf("the controller checks the clock again in %s", w.again)
		}
		w.wantJobs("")
	}
	w.wait(time.Hour)
	w.wantJobs("04:00")
}

func TestCronJobRecoversFromClockFarAhead(t *testing.T) {
	const year = 365 * 24 * time.Hour
	w := hourly(t, batchv1.CronJobSpec{})
	w.wait(year)
	w.wait(-year)
	w.wait(time.Hour)
	w.wantJobs("01:00 00:00")
	w.mustHaveEvents("ClockSetBack", 1)
}

func TestCronJobStartsOneJobWithTwoLeaders(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{SuccessfulJobsHistoryLimit: new(int32(0))})
	w.now = w.now.Add(time.Hour)
	raced := false
	statetest.Update(t, w.store, func(tx *state.Txn) {
		if w.reconcile(tx); !raced { // Before this commits, the other leader's Job runs and is deleted.
			raced = true
			w.sync()
			w.finish(batchv1.JobComplete)
		}
	})
	w.wantJobs("")
	w.mustHaveEvents("SuccessfulCreate", 1)
}

func TestCronJobIgnoresJobWithSameName(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{})
	taken := metav1.ObjectMeta{Namespace: "default", Name: "backup-31557660"}
	statetest.Put(t, w.store, &batchv1.Job{ObjectMeta: taken})
	w.wait(time.Hour)
	if w.mustHaveEvents("FailedCreate", 1); w.cron().Status.LastScheduleTime != nil {
		t.Error("the run counts as started")
	}
}

func TestCronJobRequeuesItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cron := cronJobOf(batchv1.CronJobSpec{Schedule: "*/5 * * * *"})
		w := &fixture{t: t, store: statetest.Run(t, state.New(statetest.Schema(), time.Now), cron)}
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute+time.Second)
		defer cancel()
		_ = Controller().Run(ctx, w.store, slog.New(slog.DiscardHandler), engine.NewMetrics(prometheus.NewRegistry()))
		w.wantJobs("00:05 00:10 00:15")
	})
}
