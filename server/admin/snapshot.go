package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/state/backup"
)

const (
	// verifierParam is the query parameter with an additional recipient for a backup. Its key exists only in the
	// client's memory, and lets the client verify the file without the server's key.
	verifierParam = "verifier"
	// anyLevelParam is the query parameter by which a client says that it accepts every storage format level.
	anyLevelParam = "anyLevel"
)

// SaveSnapshot saves a backup of the whole cluster to a file that only its owner can read. The file is encrypted if the
// server has a key. If SaveSnapshot fails, an existing file is left unchanged. The server may be newer than the client,
// so the result only describes the file.
func (c Client) SaveSnapshot(ctx context.Context, path string) (*backup.Backup, error) {
	verifier, err := agekey.GenerateTemporary()
	if err != nil {
		return nil, err
	}
	query := url.Values{verifierParam: verifier.Recipients(), anyLevelParam: {"true"}}
	stream, err := c.open(ctx, http.MethodGet, "/snapshot?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".new-") // its mode is 0600
	if err != nil {
		return nil, fmt.Errorf("save the snapshot: %w", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err := f.ReadFrom(stream); err != nil {
		return nil, fmt.Errorf("save the snapshot: %w", err)
	}
	if err := f.Sync(); err != nil {
		return nil, fmt.Errorf("save the snapshot: %w", err)
	}
	saved, err := backup.VerifyFile(f, verifier)
	if err != nil {
		return nil, fmt.Errorf("verify the saved snapshot: %w", err)
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return nil, fmt.Errorf("save the snapshot: %w", err)
	}
	return saved, atomicfile.SyncDir(filepath.Dir(path))
}
