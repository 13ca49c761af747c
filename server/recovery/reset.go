package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
)

// Scope says how much Reset removes. The volumes and the node's state are always kept.
type Scope int

const (
	// Store is the Raft log with its snapshots, and the copies of the repository.
	Store Scope = iota
	// StoreAndIdentity also covers the CA and the server's name. The directory then belongs to no server.
	StoreAndIdentity
)

// entries returns the names in a data directory that a scope covers. The Raft log comes first. The log is useless
// without the other entries, so an interrupted Reset must not leave it behind.
func (s Scope) entries() []string {
	names := []string{"raft", "git", "git-pulls", "git-previews", "git-followed"}
	if s == StoreAndIdentity {
		names = append(names, datadir.ServerFile, "pki", datadir.StagingDir)
	}
	return names
}

// existingEntries returns the scope's entries that exist in dir.
func (s Scope) existingEntries(dir string) []string {
	return slices.DeleteFunc(s.entries(), func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err != nil
	})
}

// Reset moves a stopped server's data out of the way, and returns the new location. It deletes nothing, because the
// store may hold the only copy of a repository. It reads nothing either, so it works on damaged files.
func Reset(dir string, scope Scope, now time.Time) (string, error) {
	if len(scope.existingEntries(dir)) == 0 {
		return "", fmt.Errorf("there is nothing to reset in %s: it contains no store; check --data-dir", dir)
	}
	release, err := datadir.Lock(dir)
	if err != nil {
		return "", err
	}
	defer release()
	parent := filepath.Join(dir, datadir.ResetDir)
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", fmt.Errorf("reset the store: %w", err)
	}
	target, err := os.MkdirTemp(parent, now.UTC().Format("2006-01-02T15-04-05Z-"))
	if err != nil {
		return "", fmt.Errorf("reset the store: %w", err)
	}
	for _, name := range scope.existingEntries(dir) {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(target, name)); err != nil {
			return "", fmt.Errorf("reset the store: %w", err)
		}
	}
	if scope == StoreAndIdentity { // a cluster that is restored here must wait for its nodes
		if err := datadir.MarkInitialized(dir); err != nil {
			return "", err
		}
	}
	return target, errors.Join(atomicfile.SyncDir(target), atomicfile.SyncDir(parent), atomicfile.SyncDir(dir))
}
