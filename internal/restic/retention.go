package restic

import (
	"fmt"
	"time"
)

// Retention has the meaning of the --keep flags of restic forget. Periods are those of UTC. The zero value keeps all.
type Retention struct{ Last, Hourly, Daily, Weekly, Monthly, Yearly int }

// Expired returns the snapshots of a history that a cluster with the given store should forget: the backups that keep
// does not cover, their dumps, and what unfinished backups have left. The newest backup always stays, and so do those
// whose short IDs are pinned. snapshots are newest first.
func Expired(snapshots []Snapshot, store, history string, keep Retention, pinned ...string) []Snapshot {
	own := OwnSnapshots(snapshots, store, history)
	backups := filter(own, func(s Snapshot) bool { return s.Kind == KindBackup })
	kept := keep.apply(backups)
	for _, id := range pinned {
		kept[id] = true
	}
	for _, s := range backups {
		if kept[s.ShortID()] && s.Dump != "" {
			kept[s.Dump] = true
		}
	}
	return filter(own, func(s Snapshot) bool { return !kept[s.ShortID()] })
}

// OwnSnapshots returns the snapshots of a history. A history continues under another store after a rebuild. But a store
// that has written since this one began belongs to a cluster on a copy of the disks.
func OwnSnapshots(snapshots []Snapshot, store, history string) []Snapshot {
	own := filter(snapshots, func(s Snapshot) bool { return s.Kind != "" && s.History == history })
	began := firstWrite(own, store)
	concurrent := map[string]bool{}
	for _, s := range own {
		if s.Store != store && s.LogicalTime().After(began) {
			concurrent[s.Store] = true
		}
	}
	return filter(own, func(s Snapshot) bool { return !concurrent[s.Store] })
}

// apply returns the short IDs of the backups to keep: the newest one of each period.
func (keep Retention) apply(backups []Snapshot) map[string]bool {
	if keep == (Retention{}) {
		keep.Last = len(backups)
	}
	layout := func(layout string) func(time.Time) string {
		return func(t time.Time) string { return t.Format(layout) }
	}
	kept := map[string]bool{}
	for _, s := range backups[:min(max(keep.Last, 1), len(backups))] {
		kept[s.ShortID()] = true
	}
	for _, rule := range []struct {
		count  int
		period func(time.Time) string
	}{
		{keep.Hourly, layout("2006-01-02 15")},
		{keep.Daily, layout("2006-01-02")},
		{keep.Weekly, func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) }},
		{keep.Monthly, layout("2006-01")},
		{keep.Yearly, layout("2006")},
	} {
		seen := map[string]bool{}
		for _, s := range backups {
			if period := rule.period(s.Time.UTC()); !seen[period] && len(seen) < rule.count {
				seen[period], kept[s.ShortID()] = true, true
			}
		}
	}
	return kept
}
