// Package drill rehearses a recovery on one machine. Rewrite adapts a commit's objects to that machine, and Watch
// follows the recovery and reports on it. DESIGN.md says what keeps a drill away from the real cluster.
package drill

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	checkInterval = time.Second
	// settleTime is how long a result must last. A container without a probe is ready even if it exits a moment later.
	settleTime = 10 * time.Second
	// stallTimeout is how long a drill waits without progress. It is the default deadline of a rollout.
	stallTimeout = 10 * time.Minute
	// buildTimeout replaces stallTimeout during a build. The node's own deadline ends the build earlier.
	buildTimeout = 2 * time.Hour
	// retryTimeout replaces stallTimeout once only failing restores are left. Nodes retry several times within it.
	retryTimeout = time.Minute
	// podTimeout is how long a new claim waits for a Pod before it is restored without one.
	podTimeout = 3 * time.Second
	// printInterval limits how often the progress of one claim or workload is printed.
	printInterval = 10 * time.Second
)

// Drill is one recovery drill.
type Drill struct {
	began       time.Time
	progress    io.Writer
	differences atomic.Pointer[[]string] // set by Rewrite
}

// New returns a drill that begins now, and prints its progress.
func New(progress io.Writer) *Drill {
	d := &Drill{began: time.Now(), progress: progress}
	d.differences.Store(new([]string))
	return d
}

// Printf prints a line of progress.
func (d *Drill) Printf(format string, args ...any) {
	fmt.Fprintf(d.progress, "%7s  %s\n", d.elapsed(), display.OneLine(fmt.Sprintf(format, args...)))
}

func (d *Drill) elapsed() time.Duration { return time.Since(d.began).Round(time.Second) }

// watcher is the state of one call of Watch.
type watcher struct {
	*Drill
	tasks     *state.Feed[*object.VolumeTask]
	transfers map[state.Key]*object.VolumeTask // the last state of each claim's transfer, even if it is gone
	copied    map[state.Key]int64              // the most bytes that an attempt has copied for each claim
	printed   map[string]printedItem           // by the item's name
	wasBack   map[string]bool                  // by the item's name

	lastProgress time.Time
	lastWaiting  time.Time
}

type printedItem struct {
	Item
	at time.Time
}

// Watch follows a recovery until everything has its result, nothing makes progress any more, or ctx is done. It always
// returns a report.
func (d *Drill) Watch(ctx context.Context, store *state.Store, monitor *health.Monitor) (*Report, error) {
	d.Printf("starting a drill: it only reads the backups, sends no notifications, and isolates its Pods")
	w := &watcher{
		Drill:        d,
		tasks:        state.Changes[*object.VolumeTask](store, store.View().Version),
		transfers:    map[state.Key]*object.VolumeTask{},
		copied:       map[state.Key]int64{},
		printed:      map[string]printedItem{},
		wasBack:      map[string]bool{},
		lastProgress: time.Now(),
		lastWaiting:  time.Now(),
	}
	for {
		view := store.View()
		err := w.readTransfers()
		report := w.survey(view, monitor.Current())
		if err == nil && w.isOver(view, report) {
			return report, nil
		}
		if err == nil && report.Commit.State == Back {
			_, _ = store.Update(ctx, restoreUnusedClaims) // the next round tries again
		}
		if err != nil || !backoff.Sleep(ctx, checkInterval) {
			report.Interrupted = true
			return report, err
		}
	}
}

// readTransfers reads the feed, because a finished transfer is deleted together with the ID of its backup.
func (w *watcher) readTransfers() error {
	changes := make([]state.Change[*object.VolumeTask], 64)
	for {
		n, err := w.tasks.Poll(changes)
		if n == 0 || err != nil {
			return err
		}
		for _, change := range changes[:n] {
			task := change.New
			if task == nil || !task.Spec.Type.IsTransfer() {
				continue
			}
			claim := volumes.ClaimOfTask(task)
			w.transfers[claim] = task
			if task.Status.DoneBytes > w.copied[claim] {
				w.copied[claim] = task.Status.DoneBytes
				w.lastProgress = time.Now()
			}
		}
	}
}

// isOver prints what has changed, and reports whether the drill has its result.
func (w *watcher) isOver(view state.Reader, report *Report) bool {
	patience := stallTimeout
	for _, item := range report.items() {
		w.print(item)
		switch {
		case item.State == Waiting:
			w.lastWaiting = time.Now()
			patience = max(patience, item.deadline)
		case !w.wasBack[item.Name]: // only once, or a crashing Pod would keep the drill going
			w.wasBack[item.Name] = true
			w.lastProgress = time.Now()
		}
	}
	if onlyFailingTransfers(view) {
		patience = retryTimeout
	}
	if len(report.in(Waiting)) > 0 {
		return time.Since(w.lastProgress) >= patience
	}
	report.Took = w.lastWaiting.Add(checkInterval).Sub(w.began).Round(time.Second)
	return report.Commit.State == Missing || time.Since(w.lastWaiting) > settleTime
}

func (w *watcher) print(item Item) {
	last, known := w.printed[item.Name]
	hasNews := item.Text != last.Text && time.Since(last.at) >= printInterval
	if !known || item.State != last.State || hasNews {
		w.printed[item.Name] = printedItem{Item: item, at: time.Now()}
		w.Printf("%s", item.sentence())
	}
}

// onlyFailingTransfers reports whether there are transfers, and all of them fail.
func onlyFailingTransfers(r state.Reader) bool {
	tasks := slices.Collect(state.List[*object.VolumeTask](r, ""))
	works := func(task *object.VolumeTask) bool { return task.Status.Error == "" }
	return len(tasks) > 0 && !slices.ContainsFunc(tasks, works)
}

// restoreUnusedClaims starts the restores that would wait for a Pod, such as that of a CronJob's claim.
func restoreUnusedClaims(tx *state.Txn) error {
	for _, claim := range slices.Collect(state.List[*corev1.PersistentVolumeClaim](tx, "")) {
		isNew := time.Since(claim.CreationTimestamp.Time) < podTimeout
		if isNew || hasPod(tx, claim) || tables.Transfer(tx, state.KeyOf(claim)) != nil {
			continue
		}
		wanted := volumes.WantedTransfer(tx, claim, nil)
		if wanted != nil {
			wanted.Commit = tables.Cluster(tx).Status.Head // a requested transfer needs no Pod
			tx.Require(claim)
			volumes.StartTask(tx, claim.Namespace, *wanted, time.Now())
		}
	}
	return nil
}

func hasPod(r state.Reader, claim *corev1.PersistentVolumeClaim) bool {
	for range state.ListBy(r, tables.PodsByClaim, state.KeyOf(claim).String()) {
		return true
	}
	return false
}
