package cli

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/preview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

func TestPlanPrintsTransfersAndHowToUndoThem(t *testing.T) {
	report := &effect.Report{Transfers: []effect.Transfer{
		{Type: object.TaskMove, Namespace: "shop", Claim: "a", FromNode: "n1", Capacity: "2Gi", Obstacle: "no room"},
		{Type: object.TaskRebind, Namespace: "shop", Claim: "b", Source: "old/b", Used: new(int64(1024))},
	}}
	report.Transfers[1].Undo = "Restore-Volume: shop/b@pvc-1"
	var b strings.Builder
	if err := preview.Print(&b, report); err != nil {
		t.Fatal(err)
	}
	const want = `
Volumes
  ! shop/a cannot move from node n1 (up to 2Gi): no room
  ~ shop/b takes over the volume of old/b (1 KiB)

The present data is kept. To get it back, add to the message of a later commit:

Restore-Volume: shop/b@pvc-1
`
	if !strings.HasSuffix(b.String(), want) {
		t.Errorf("got:\n%s\nwant at its end:%s", &b, want)
	}
}
