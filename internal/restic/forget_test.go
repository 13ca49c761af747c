package restic

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"
)

// commandLines is a Simulator that only records its runs.
type commandLines [][]string

func (c *commandLines) Run(_ context.Context, cmd *exec.Cmd) error {
	*c = append(*c, cmd.Args)
	return nil
}

func (*commandLines) Now() time.Time { return time.Now() }

func TestForgetTakesAMonthOfSnapshots(t *testing.T) {
	var runs commandLines
	repo := openRepo(t, t.TempDir(), nil)
	repo.cfg.Simulator = &runs
	snapshots := make([]Snapshot, 43_000)
	for i := range snapshots {
		snapshots[i].ID = fmt.Sprintf("%064d", i)
	}
	must(t, repo.Forget(t.Context(), snapshots))
	forgotten := map[string]bool{}
	for i, args := range runs {
		if err := exec.Command("true", args...).Run(); err != nil {
			t.Fatalf("a command with %d arguments: %v", len(args), err)
		}
		if slices.Contains(args, "--prune") != (i == len(runs)-1) {
			t.Errorf("run %d of %d has the flags %q", i+1, len(runs), args[:3])
		}
		for _, arg := range args {
			forgotten[arg] = true
		}
	}
	if i := slices.IndexFunc(snapshots, func(s Snapshot) bool { return !forgotten[s.ID] }); i >= 0 {
		t.Errorf("snapshot %d is left", i)
	}
}
