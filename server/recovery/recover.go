// Package recovery repairs the data directory of a stopped server: it recovers from a lost quorum, or restores a
// snapshot. Start at ForceNewCluster and Restore.
package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/trust"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recoveriesFile records recoveries in the server's data directory, one JSON object per line. It survives the loss of
// the store.
const recoveriesFile = "recoveries.log"

// ForceNewCluster makes a stopped server the only member of its cluster. It fails if the cluster still has a quorum. It
// records the recovery in the data directory, in the Cluster's conditions and as an Event. If key is not nil, it also
// encrypts the CA and the log.
func ForceNewCluster(ctx context.Context, dataDir string, key *agekey.Key) (Survey, error) {
	release, err := datadir.Lock(dataDir)
	if err != nil {
		return Survey{}, err
	}
	defer release()
	survey, members, err := surveyLog(ctx, dataDir, key)
	if err == nil {
		err = survey.checkQuorumLost()
	}
	if err == nil && key != nil {
		err = encryptCA(dataDir, key)
	}
	if err == nil {
		err = logRecovery(dataDir, survey)
	}
	if err != nil {
		return survey, err
	}
	cfg := raftlog.Config{Dir: filepath.Join(dataDir, "raft"), ID: survey.Server, Key: key}
	cfg.Store = state.New(tables.Schema(), time.Now)
	if err := raftlog.ForceNewCluster(cfg, members); err != nil {
		return survey, err
	}
	return survey, recordRecovery(ctx, cfg, survey)
}

// encryptCA encrypts the CA before the log, as a starting server does. That keeps older versions away from the log.
func encryptCA(dataDir string, key *agekey.Key) error {
	ca, err := openCA(dataDir, key)
	if err != nil {
		return err
	}
	return ca.Encrypt()
}

// logRecovery adds a line to recoveriesFile. It must be called before the recovery.
func logRecovery(dataDir string, s Survey) error {
	line, err := json.Marshal(struct {
		Time time.Time `json:"time"`
		UID  int       `json:"uid"`
		Survey
	}{time.Now().UTC(), os.Getuid(), s})
	if err != nil {
		return fmt.Errorf("log the recovery: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dataDir, recoveriesFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("log the recovery: %w", err)
	}
	_, err = f.Write(append(line, '\n'))
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("log the recovery: %w", err)
	}
	return nil
}

// recordRecovery records the recovery in the store, as the first write of the only server.
func recordRecovery(ctx context.Context, cfg raftlog.Config, s Survey) error {
	cfg.Store = state.New(tables.Schema(), time.Now)
	raft, err := raftlog.Open(cfg)
	if err != nil {
		return err
	}
	now := time.Now()
	err = leadOnce(ctx, raft, func(term context.Context) error {
		return writeOnce(term, raft, cfg.Store, func(tx *state.Txn) error { return removeOtherServers(tx, s, now) })
	})
	if err = errors.Join(err, raft.Close()); err != nil {
		return fmt.Errorf("record the recovery: %w", err)
	}
	return nil
}

// removeOtherServers removes the other servers from the store, and records that in the Cluster and in an Event.
func removeOtherServers(tx *state.Txn, s Survey, now time.Time) error {
	for _, member := range slices.Collect(state.List[*object.Server](tx, "")) {
		if member.Name != s.Server {
			tx.Delete(member)
			trust.Revoke(tx, member.Name)
			continue
		}
		voting := member.DeepCopy()
		voting.Spec.Pending, voting.Spec.NonVoter = false, false
		tx.Update(voting)
	}
	cluster := tables.Cluster(tx)
	if cluster == nil {
		return nil // the cluster was never initialized
	}
	message := fmt.Sprintf("user %d forced a new cluster from server %s at log index %d, and removed %s: "+
		"writes that only those servers had acknowledged are lost",
		os.Getuid(), s.Server, s.Index, strings.Join(s.OtherServers(), ", "))
	// Without removing it first, the condition would keep the time of an earlier recovery.
	tables.RemoveClusterCondition(tx, object.MajorityLost)
	tables.SetClusterCondition(tx, metav1.Condition{
		Type:               object.MajorityLost,
		Status:             metav1.ConditionTrue,
		Reason:             "RecoveredByHand",
		Message:            message,
		LastTransitionTime: metav1.NewTime(now.Truncate(time.Second)),
	})
	event.For(tx, cluster, "server", now).Warning(object.MajorityLost, message)
	return nil
}
