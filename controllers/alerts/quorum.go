package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// WatchQuorum sends the one alert that no leader can send: that there is no leader. Every server runs it until ctx is
// done. Of the servers that can reach each other, only the first by name fires the alert, and that server resolves it.
func (s *Service) WatchQuorum(ctx context.Context) error {
	routes := func(view state.Reader) []route {
		return slices.DeleteFunc(s.routes(view), func(r route) bool {
			return len(r.Namespaces) > 0 || r.Type == receiver.TypeHeartbeat
		})
	}
	return workerOperator("quorum alert", routes, s.newQuorumWorker).Run(ctx, s.Store, s.Log)
}

func (s *Service) newQuorumWorker(name string) *worker {
	local := s.openLocalRecord(name)
	return &worker{
		Service:  s,
		name:     name,
		records:  local,
		problems: func(ctx context.Context, _ route) ([]*problem, bool) { return s.quorumProblems(ctx, local.load()) },
		confirm:  func(context.Context) error { return nil },
		isLocal:  true,
		began:    time.Now(),
	}
}

func (s *Service) quorumProblems(ctx context.Context, record object.AlertRecordSpec) ([]*problem, bool) {
	if s.Servers.HasLeader() {
		return nil, true
	}
	for check := range s.Checks().All() {
		if check.Subject.Kind != kindCluster || check.Subject.Part != partQuorum || check.State != health.Down {
			continue
		}
		if len(record.Firing) == 0 && !s.Servers.IsFirstSurvivor(ctx) {
			return nil, true
		}
		return problemsOf(health.NewChecks("", check.Since, *check), nil), true
	}
	return nil, false // an election, or this server has just started
}

// localRecord is a record in a file. Recovering from a lost quorum restarts the server, and the alert must still
// resolve.
type localRecord struct {
	path   string
	log    *slog.Logger
	record object.AlertRecordSpec
}

func (s *Service) openLocalRecord(name string) *localRecord {
	path := filepath.Join(s.DataDir, "quorum-alert-"+name+".json")
	l := &localRecord{path: path, log: s.Log}
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &l.record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Log.Warn("cannot read the state of the quorum alert", "file", path, "err", err)
	}
	if err != nil || l.record.Sending < 0 || l.record.Sending > len(l.record.Queue) {
		l.record = object.AlertRecordSpec{}
	}
	return l
}

func (l *localRecord) load() object.AlertRecordSpec { return l.record }

// save never fails: a full disk may be why the quorum is lost, and the alert must be sent anyway.
func (l *localRecord) save(_ context.Context, record object.AlertRecordSpec) error {
	l.record = record
	if err := l.write(); err != nil {
		l.log.Debug("cannot save the state of the quorum alert", "file", l.path, "err", err)
	}
	return nil
}

func (l *localRecord) write() error {
	if isEmpty(l.record) {
		return os.Remove(l.path)
	}
	content, err := json.Marshal(l.record)
	if err != nil {
		return err
	}
	return atomicfile.ReplaceFile(l.path, content)
}
