package restic

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

func TestReadOnlyRepoRefusesEveryWrite(t *testing.T) {
	target := t.TempDir()
	repo, err := Open(Config{
		Target:   target,
		Path:     "data",
		Password: redact.NewSecret("secret"),
		ReadOnly: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer repo.Close()
	snapshot := Snapshot{ID: strings.Repeat("a", 64)}
	_, initErr := repo.Prepare(t.Context())
	key := filepath.Join(target, "data", "keys", snapshot.ID)
	if err := errors.Join(os.MkdirAll(filepath.Dir(key), 0o700), os.WriteFile(key, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	_, _ = repo.Prepare(t.Context())
	if _, err := os.Stat(key); err != nil {
		t.Errorf("the key of an interrupted init is deleted: %v", err)
	}
	for name, err := range map[string]error{
		"init":             initErr,
		"forget":           repo.Forget(t.Context(), []Snapshot{snapshot}),
		"verify":           repo.ReadBack(t.Context(), snapshot, io.Discard),
		"list with a lock": repo.run(t.Context(), command{args: []string{"snapshots"}}),
		"backup, no lock":  repo.run(t.Context(), command{args: []string{"backup", "--no-lock"}}),
	} {
		if !errors.Is(err, errReadOnly) {
			t.Errorf("%s: error = %v, want a refusal", name, err)
		}
	}
}
