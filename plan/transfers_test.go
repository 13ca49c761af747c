package plan_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

func TestP14RecordShowsDetailsOfTransferOnlyToReadersOfEverything(t *testing.T) {
	taken := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	record := effect.Record(&effect.Report{Transfers: []effect.Transfer{{
		Type:      object.TaskRestore,
		Namespace: "staging",
		Claim:     "data",
		Source:    "shop/data",
		ToNode:    "n2",
		Backup:    &effect.RestoredBackup{ID: "4f2a9c1e", Time: taken, AgeSeconds: 9 * 3600, Bytes: 3 << 29},
	}}})
	var parts []effect.Section
	if err := json.Unmarshal(record, &parts); err != nil {
		t.Fatal(err)
	}
	got := map[effect.Scope]string{}
	for _, part := range parts {
		for _, entry := range part.Entries {
			got[part.Scope] += entry.Warning
		}
	}
	want := map[effect.Scope]string{
		{Resource: "persistentvolumeclaims", Namespace: "staging"}: "Claim staging/data is restored from a backup",
		{Group: "*", Resource: "*"}: "Claim staging/data is restored on node n2 from backup 4f2a9c1e of shop/data, " +
			"taken at 2026-03-01T12:00:00Z (9h old, 1.5 GiB)",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("warnings (-want +got):\n%s", diff)
	}
}
