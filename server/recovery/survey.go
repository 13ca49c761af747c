package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/server/members"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Survey is what the data directory of a stopped server says about the cluster's servers.
type Survey struct {
	Server  string          `json:"server"` // the server that owns the data directory
	Members []quorum.Member `json:"members"`
	Index   uint64          `json:"index"` // last log index; recover the server with the highest
}

// countVoters returns the total number of voters and the number of reachable voters. The stopped server counts as
// reachable.
func (s Survey) countVoters() (total, reachable int) {
	for _, m := range s.Members {
		if m.Role != quorum.Voter {
			continue
		}
		total++
		if m.Reachable {
			reachable++
		}
	}
	return total, reachable
}

// checkQuorumLost returns an error if the servers have a quorum without a recovery.
func (s Survey) checkQuorumLost() error {
	total, reachable := s.countVoters()
	switch needed := total/2 + 1; {
	case len(s.Members) == 1:
		return errors.New("there is nothing to recover: this is the only server. Start it as usual")
	case reachable >= needed:
		return fmt.Errorf("the cluster still has a quorum: of %d voters, %d are reachable, including this one, "+
			"and %d are needed. Start this server as usual, "+
			"and remove lost servers with `mainstay server remove`", total, reachable, needed)
	}
	return nil
}

// OtherServers lists the servers that a recovery removes.
func (s Survey) OtherServers() (names []string) {
	for _, m := range s.Members {
		if m.Name != s.Server {
			names = append(names, m.Name)
		}
	}
	return names
}

// TakeSurvey reads the data directory of a stopped server, and checks which other servers respond. key may be nil
// if the directory is not encrypted.
func TakeSurvey(ctx context.Context, dataDir string, key *agekey.Key) (Survey, error) {
	release, err := datadir.Lock(dataDir)
	if err != nil {
		return Survey{}, err
	}
	defer release()
	survey, _, err := surveyLog(ctx, dataDir, key)
	return survey, err
}

func openCA(dataDir string, key *agekey.Key) (*pki.CA, error) {
	return pki.Dir{Path: filepath.Join(dataDir, "pki"), Key: key}.Open(time.Now)
}

// surveyLog briefly opens the server's log, without listening on a port, and asks the other servers for their last log
// index.
func surveyLog(ctx context.Context, dataDir string, key *agekey.Key) (Survey, []raftlog.Server, error) {
	self, err := datadir.ReadServer(dataDir)
	if err != nil {
		return Survey{}, nil, fmt.Errorf("%s is not the data directory of a server: %w", dataDir, err)
	}
	ca, err := openCA(dataDir, key)
	if err != nil {
		return Survey{}, nil, err
	}
	p := &peers.Peers{
		ID:    self.Name,
		Store: state.New(tables.Schema(), time.Now),
		Self:  ca.IssueRenewing(pki.Identity{Name: self.Name, Group: pki.GroupServers}),
	}
	p.Raft, err = raftlog.Open(raftlog.Config{
		Dir:         filepath.Join(dataDir, "raft"),
		ID:          self.Name,
		Store:       p.Store,
		Streams:     raftlog.NewStreams("", p.DialTLS),
		Key:         key,
		InspectOnly: true,
	})
	if err != nil {
		return Survey{}, nil, err
	}
	defer p.Raft.Close()
	list, err := members.New(p, members.Config{}).List(ctx)
	if err != nil {
		return Survey{}, nil, err
	}
	raftMembers, err := p.Raft.Members(ctx)
	if err == nil && !slices.ContainsFunc(raftMembers, func(s raftlog.Server) bool { return s.ID == self.Name }) {
		err = fmt.Errorf("server %s was removed from the cluster, or never became a member: "+
			"its data cannot be used for --force-new-cluster. Recover from another server", self.Name)
	}
	return Survey{Server: self.Name, Members: list, Index: p.Raft.LastIndex()}, raftMembers, err
}
