package sched

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/wording"
)

func TestReasonsMatchKubeScheduler(t *testing.T) {
	got := failureReasons{reasonTaint: 2, "Insufficient cpu": 1}.message(wording.Reader{}, 3)
	if want := "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had untolerated taint(s)."; got != want {
		t.Errorf("message = %q, want %q", got, want)
	}
	if got := (failureReasons{}).message(wording.Reader{}, 0); got != "no nodes available to schedule pods" {
		t.Errorf("message without nodes = %q", got)
	}
}
