package admin

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/state"
)

// RequestBackup asks for a backup of a claim.
func (c Client) RequestBackup(ctx context.Context, namespace, claim string) (p volumes.BackupProgress, err error) {
	return p, c.call(ctx, http.MethodPost, "/backups/"+namespace+"/"+claim, nil, &p)
}

// BackupProgress returns how far a requested backup has come.
func (c Client) BackupProgress(
	ctx context.Context, namespace, claim string, request int64,
) (p volumes.BackupProgress, err error) {
	return p, c.call(ctx, http.MethodGet, fmt.Sprintf("/backups/%s/%s/%d", namespace, claim, request), nil, &p)
}

func claimInPath(r *http.Request) state.Key {
	return state.Key{Namespace: r.PathValue("namespace"), Name: r.PathValue("claim")}
}

func (s *Server) requestBackup(r *http.Request) (any, error) {
	claim := claimInPath(r)
	s.Log.Info("backup requested through the admin socket", "claim", claim.String())
	return s.backupOnLeader(r.Context(), claim)
}

// storeBackupRequest must run on the leader.
func (s *Server) storeBackupRequest(ctx context.Context, claim state.Key) (p volumes.BackupProgress, err error) {
	err = s.Store.Mutate(ctx, func(tx *state.Txn) { p = volumes.RequestBackup(tx, claim) })
	return p, err
}

// backupProgress outlasts an election, as the backup does. Without a quorum, it fails before the client gives up.
func (s *Server) backupProgress(r *http.Request) (any, error) {
	request, err := strconv.ParseInt(r.PathValue("request"), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("decode the request: %w", err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout*2/3)
	defer cancel()
	for err := s.ReadIndex(ctx); err != nil; err = s.ReadIndex(ctx) {
		if !backoff.Sleep(ctx, time.Second) {
			return nil, fmt.Errorf("cannot follow the backup without a quorum: %w", err)
		}
	}
	return volumes.ProgressOfBackup(s.Store.View(), claimInPath(r), request), nil
}
