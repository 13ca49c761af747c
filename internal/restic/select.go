package restic

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// ErrNotFound means that a repository certainly does not have the requested backup.
var ErrNotFound = errors.New("there is no backup")

// maxDrillLead is how long a drill may outlive the cluster beside which it ran. After that it may have taken over, and
// only a person can tell.
const maxDrillLead = 7 * 24 * time.Hour

// Selector selects a backup. The zero value selects the newest.
type Selector struct {
	At time.Time // the newest that is not later, to the second
	ID string    // a prefix
}

// Select returns the backup that a cluster with the given store restores. snapshots are newest first.
func Select(snapshots []Snapshot, store string, selector Selector) (Snapshot, error) {
	if selector.ID != "" {
		return selectByID(snapshots, selector.ID)
	}
	if unreadable, ok := first(snapshots, func(s Snapshot) bool { return s.Kind == KindUnreadable }); ok {
		return Snapshot{}, fmt.Errorf("snapshot %s is damaged, and may be the one to restore: %s",
			unreadable.ShortID(), chooseByID)
	}
	inTime := func(s Snapshot) bool {
		return selector.At.IsZero() || !s.Time.Truncate(time.Second).After(selector.At)
	}
	chosen, isChosen := first(Backups(snapshots, store), inTime)
	newest, exists := first(snapshots, func(s Snapshot) bool { return s.Kind == KindBackup && inTime(s) })
	foreign, hasForeign := first(snapshots, func(s Snapshot) bool { return s.Kind == "" && inTime(s) })
	switch {
	case isChosen && (chosen.Store == store || newest.LogicalTime().Sub(chosen.LogicalTime()) <= maxDrillLead):
		return chosen, nil
	case exists:
		return Snapshot{}, fmt.Errorf("two clusters of this name have written backups, and the newest, %s, may be "+
			"that of a drill: %s", newest.ShortID(), chooseByID)
	case hasForeign:
		return Snapshot{}, fmt.Errorf("there are only snapshots that no cluster has created, such as %s: %s",
			foreign.ShortID(), chooseByID)
	case !selector.At.IsZero():
		return Snapshot{}, fmt.Errorf("%w from %s or earlier", ErrNotFound, selector.At.UTC().Format(time.RFC3339))
	}
	return Snapshot{}, ErrNotFound
}

const chooseByID = "choose a backup by its ID in a Restore-Volume line"

func selectByID(snapshots []Snapshot, prefix string) (Snapshot, error) {
	matches := filter(snapshots, func(s Snapshot) bool { return strings.HasPrefix(s.ID, prefix) })
	switch {
	case len(matches) == 0:
		return Snapshot{}, fmt.Errorf("%w with the ID %s", ErrNotFound, prefix)
	case len(matches) > 1:
		return Snapshot{}, fmt.Errorf("several snapshots have an ID that begins with %s: give more digits", prefix)
	case matches[0].Kind == KindDump:
		return Snapshot{}, fmt.Errorf("%w with the ID %s, only a dump: read it with restic dump", ErrNotFound, prefix)
	case matches[0].Kind == KindRestore:
		return Snapshot{}, fmt.Errorf("%w with the ID %s, only the record of a restore", ErrNotFound, prefix)
	}
	return matches[0], nil
}

// RestoreAfter returns the newest record of a restore that has replaced the data of a backup.
func RestoreAfter(snapshots []Snapshot, store string, backup Snapshot) (Snapshot, bool) {
	drills := drillStores(filter(snapshots, func(s Snapshot) bool { return s.Kind == KindBackup }))
	return first(snapshots, func(s Snapshot) bool {
		isOwn := s.Store == store || !drills[s.Store]
		return s.Kind == KindRestore && isOwn && s.Generation > backup.Generation && s.Sequence > backup.Sequence
	})
}

// Backups returns the backups that a cluster with the given store considers its own, newest first. Those are the ones
// that it has written, and the ones from before that, except for those of drills.
func Backups(snapshots []Snapshot, store string) []Snapshot {
	backups := filter(snapshots, func(s Snapshot) bool { return s.Kind == KindBackup })
	drills := drillStores(backups)
	firstOwn := firstWrite(backups, store)
	return filter(backups, func(s Snapshot) bool {
		return s.Store == store || !drills[s.Store] && (firstOwn.IsZero() || s.LogicalTime().Before(firstOwn))
	})
}

// RecordStores sets the fields of a store's next backup that tell drills from rebuilds, even after pruning.
func (s *Snapshot) RecordStores(snapshots []Snapshot, store string) {
	backups := filter(snapshots, func(s Snapshot) bool { return s.Kind == KindBackup })
	s.Drills = strings.Join(slices.Sorted(maps.Keys(drillStores(backups))), " ")
	if own, ok := first(backups, func(s Snapshot) bool { return s.Store == store }); ok {
		s.StoreBegan = own.StoreBegan
	} else if len(backups) > 0 {
		s.StoreBegan = backups[0].LogicalTime().UnixNano()
	}
}

// drillStores returns the stores that have restored a history of another cluster, which went on writing afterwards.
// A store that began after the last write of another is its successor, even if it has gone back to an old history.
func drillStores(backups []Snapshot) map[string]bool {
	writers := map[string]map[string]bool{} // the stores of each history
	lastWrite := map[string]time.Time{}     // by store
	began := map[string]time.Time{}         // by store
	for _, s := range slices.Backward(backups) {
		if writers[s.History] == nil {
			writers[s.History] = map[string]bool{}
		}
		writers[s.History][s.Store] = true
		began[s.Store], lastWrite[s.Store] = time.Unix(0, s.StoreBegan), s.LogicalTime()
	}
	drills := map[string]bool{}
	for _, s := range backups {
		for store := range strings.FieldsSeq(s.Drills) {
			drills[store] = true
		}
		own, origin := writers[s.History], writers[s.RestoredFrom]
		if s.RestoredFrom == "" || origin[s.Store] { // a cluster that restores its own backup is no drill
			continue
		}
		for store := range origin {
			overlaps := began[store].Before(lastWrite[s.Store]) && began[s.Store].Before(lastWrite[store])
			if !own[store] && overlaps && lastWrite[store].After(s.Since) {
				drills[s.Store] = true
			}
		}
	}
	return drills
}

// firstWrite returns the logical time of a store's oldest snapshot, or zero.
func firstWrite(snapshots []Snapshot, store string) time.Time {
	for _, s := range slices.Backward(snapshots) {
		if s.Store == store {
			return s.LogicalTime()
		}
	}
	return time.Time{}
}

func first(snapshots []Snapshot, match func(Snapshot) bool) (Snapshot, bool) {
	if i := slices.IndexFunc(snapshots, match); i >= 0 {
		return snapshots[i], true
	}
	return Snapshot{}, false
}

func filter(snapshots []Snapshot, keep func(Snapshot) bool) []Snapshot {
	return slices.DeleteFunc(slices.Clone(snapshots), func(s Snapshot) bool { return !keep(s) })
}
