package buildkit

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func at(minute int) time.Time { return time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC) }

func record(id string, created, used int) Record {
	return Record{ID: id, Bytes: 10, Created: at(created), Used: at(used)}
}

func contextRecord(id, owner string, created int) Record {
	r := record(id, created, created)
	r.Type, r.Description = "source.local", "local source for "+owner+dockerfileSuffix
	return r
}

func TestP12CacheClaimsOnlyWhatItsBuildsCreated(t *testing.T) {
	localSource := func(created, used int, inUse bool) Record {
		return Record{ID: "theirs", Type: "source.local", Created: at(created), Used: at(used), InUse: inUse}
	}
	alone, shared := []string{"old", "context", "layer"}, []string{"old", "context"}
	for name, tc := range map[string]struct {
		other Record
		want  []string
	}{
		"an older record that the build used": {record("base", 1, 15), alone},
		"a later record":                      {record("later", 21, 21), alone},
		"another build before":                {localSource(1, 9, false), alone},
		"another build afterwards":            {localSource(21, 22, false), alone},
		"another build meanwhile":             {localSource(1, 12, false), shared},
		"another build that still runs":       {localSource(1, 1, true), shared},
		"another cluster's build meanwhile":   {contextRecord("theirs", "other", 12), shared},
	} {
		cache := Cache{IDs: []string{"gone", "old"}, Periods: []Period{{Start: at(10), End: at(20)}}}
		records := []Record{record("old", 2, 2), contextRecord("context", "us", 10), record("layer", 11, 11), tc.other}
		if diff := cmp.Diff(Cache{IDs: tc.want}, cache.Claim("us", records)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestCacheKeepsRecentRecordsWithTheirParents(t *testing.T) {
	child := record("child", 2, 9)
	child.Parents = []string{"parent"}
	records := []Record{
		record("parent", 1, 1), child, record("stale", 3, 3), record("theirs", 0, 0), contextRecord("context", "us", 9),
	}
	cache := Cache{IDs: []string{"parent", "child", "stale", "context"}}
	for keep, want := range map[int64][]string{
		40: nil,
		39: {"context"},
		30: {"context", "stale"},
		20: {"context", "stale", "child"},
		0:  {"context", "stale", "child", "parent"},
	} {
		anyOrder := cmpopts.SortSlices(func(a, b string) bool { return a < b })
		if diff := cmp.Diff(want, cache.Excess(records, keep), anyOrder); diff != "" {
			t.Errorf("keeping %d bytes (-want +got):\n%s", keep, diff)
		}
	}
}
