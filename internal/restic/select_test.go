package restic

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func hour(n int) time.Time { return time.Date(2026, 1, 5, n, 0, 0, 0, time.UTC) } // hour 0 begins a week

// writer returns a function that gives a history's backups at some hours. Their IDs are HISTORY@HOUR.
func writer(store, history, restoredFrom string, since int) func(hours ...int) []Snapshot {
	return func(hours ...int) (backups []Snapshot) {
		for _, h := range hours {
			s := Snapshot{ID: fmt.Sprint(history, "@", h), Time: hour(h).Add(time.Millisecond), Kind: KindBackup}
			s.Store, s.History, s.RestoredFrom, s.Since = store, history, restoredFrom, hour(since)
			backups = append(backups, s)
		}
		return backups
	}
}

func newestFirst(lists ...[]Snapshot) []Snapshot {
	newer := func(a, b Snapshot) int { return b.Time.Compare(a.Time) }
	return slices.SortedFunc(slices.Values(slices.Concat(lists...)), newer)
}

func TestSelect(t *testing.T) {
	prod, second := writer("prod", "p", "", 0), writer("second", "s", "p", 3)
	other := func(kind Kind) []Snapshot { return []Snapshot{{ID: "x", Time: hour(9), Kind: kind}} }
	drill := newestFirst(prod(1, 2, 4), second(5, 6))
	const notFound, ask = "not found", "ask"
	for name, tc := range map[string]struct {
		snapshots []Snapshot
		store     string
		selector  Selector
		want      string
	}{
		"none":                     {want: notFound},
		"newest":                   {snapshots: newestFirst(prod(1, 2), other(KindWarmUp)), want: "p@2"},
		"at, to the second":        {snapshots: drill, selector: Selector{At: hour(2)}, want: "p@2"},
		"too early":                {snapshots: drill, selector: Selector{At: hour(0)}, want: notFound},
		"unknown ID":               {snapshots: drill, selector: Selector{ID: "q"}, want: notFound},
		"ambiguous ID":             {snapshots: drill, selector: Selector{ID: "p"}, want: ask},
		"ID of a dump":             {snapshots: other(KindDump), selector: Selector{ID: "x"}, want: notFound},
		"damaged snapshot":         {snapshots: newestFirst(prod(1), other(KindUnreadable)), want: ask},
		"only made by hand":        {snapshots: other(""), want: ask},
		"after a recovery":         {snapshots: newestFirst(prod(1, 2), second(5)), want: "s@5"},
		"after a drill":            {snapshots: drill, want: "p@4"},
		"a drill's by ID":          {snapshots: drill, selector: Selector{ID: "s@5"}, want: "s@5"},
		"the drill itself":         {snapshots: newestFirst(drill, prod(7)), store: "second", want: "s@6"},
		"production, drill is new": {snapshots: newestFirst(prod(1, 2), second(5)), store: "prod", want: "p@2"},
		"restore within the drill": {snapshots: newestFirst(drill, writer("second", "t", "s", 7)(8)), want: "p@4"},
		"recovery after a drill":   {snapshots: newestFirst(drill, writer("third", "t", "p", 5)(7)), want: "t@7"},
		"drill that took over":     {snapshots: newestFirst(drill, second(200)), want: ask},
		"production has restored": {
			snapshots: newestFirst(prod(1, 2), writer("prod", "q", "p", 3)(4), second(5)), want: "q@4",
		},
	} {
		t.Run(name, func(t *testing.T) {
			chosen, err := Select(tc.snapshots, tc.store, tc.selector)
			got := chosen.ID
			if errors.Is(err, ErrNotFound) {
				got = notFound
			} else if err != nil {
				got = ask
			}
			if got != tc.want {
				t.Errorf("got %s (%v), want %s", got, err, tc.want)
			}
		})
	}
}

func TestExpired(t *testing.T) {
	own, rebuilt := writer("own", "p", "", 0), writer("old", "p", "", 0)
	extra := func(id string, h int, kind Kind, dump string) []Snapshot {
		return []Snapshot{{ID: id, Time: hour(h), Kind: kind, Store: "own", History: "p", Dump: dump}}
	}
	dumps := newestFirst(extra("d1", 1, KindDump, ""), extra("b2", 2, KindBackup, "d1"), extra("d3", 3, KindDump, ""),
		extra("b4", 4, KindBackup, "d3"), extra("d5", 5, KindDump, ""), extra("w6", 6, KindWarmUp, "d5"))
	for name, tc := range map[string]struct {
		snapshots []Snapshot
		keep      Retention
		want      string
	}{
		"last":            {own(3, 2, 1), Retention{Last: 2}, "p@1"},
		"no policy":       {own(3, 2, 1), Retention{}, ""},
		"never the last":  {own(2, 1), Retention{Last: -1}, "p@1"},
		"days":            {own(99, 98, 26, 25, 2), Retention{Daily: 2}, "p@98 p@25 p@2"},
		"weeks":           {own(169, 168, 167, 1), Retention{Hourly: 1, Weekly: 2}, "p@168 p@1"},
		"months, years":   {own(9000, 800, 700, 1), Retention{Monthly: 1, Yearly: 2}, "p@700 p@1"},
		"dumps":           {dumps, Retention{Last: 1}, "w6 d5 b2 d1"},
		"other history":   {newestFirst(own(4), writer("own", "q", "", 0)(1, 2)), Retention{Last: 1}, ""},
		"after a rebuild": {newestFirst(own(4), rebuilt(1, 2)), Retention{Last: 2}, "p@1"},
		"copied disks":    {newestFirst(own(3, 6), rebuilt(1, 2, 5)), Retention{Last: 1}, "p@3"},
	} {
		var got []string
		for _, s := range Expired(tc.snapshots, "own", "p", tc.keep) {
			got = append(got, s.ID)
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: expired %v, want %s", name, got, tc.want)
		}
	}
}

func TestTagsNeverChange(t *testing.T) {
	tags := []string{"backup", "bytes=9", "consistency=Live", "disk-bytes=4", "dump=d", "file=a%2Cb", "history=h",
		"restored-from=r", "root=1:2:700", "since=2026-01-05T01:00:00Z", "store=s", "task=t"}
	want := Snapshot{Kind: KindBackup, Bytes: 9, Consistency: "Live", DiskBytes: 4, Dump: "d", File: "a,b",
		History: "h", RestoredFrom: "r", Root: "1:2:700", Since: hour(1), Store: "s", Task: "t"}
	if diff := cmp.Diff(want, record{Tags: tags}.snapshot()) + cmp.Diff(tags, want.tags()); diff != "" {
		t.Error(diff)
	}
}

func TestP13DrillIsToldFromEarlierRebuild(t *testing.T) {
	var all []Snapshot
	backUp := func(store, history, restoredFrom string) {
		s := Snapshot{Kind: KindBackup, Store: store, History: history}
		s.Sequence = int64(len(all) + 1)
		s.RestoredFrom, s.Since = restoredFrom, time.Unix(0, s.Sequence-1)
		s.RecordStores(all, store)
		all = append([]Snapshot{s}, all...)
	}
	backUp("first", "a", "")
	backUp("drill", "b", "a")
	backUp("first", "a", "")
	backUp("second", "c", "a")
	backUp("third", "a", "")   // the first volume has returned
	backUp("fourth", "c", "a") // and so has the second
	all[0].Since = all[2].Since
	pruned := filter(all, func(s Snapshot) bool { return s.Store != "first" })
	if got := drillStores(pruned); len(got) != 1 || !got["drill"] {
		t.Errorf("drills = %v, want only drill", got)
	}
}
