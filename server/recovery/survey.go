package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/server/members"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Survey is what the data directory of a stopped server says about the cluster's servers.
type Survey struct {
	Server  string           `json:"server"` // the server that owns the data directory
	Members []members.Member `json:"members"`
	Index   uint64           `json:"index"` // last log index; recover the server with the highest
}

// voters counts the voters and how many of them answer. The stopped server counts as answering.
func (s Survey) voters() (all, present int) {
	for _, m := range s.Members {
		if m.Role != members.Voter {
			continue
		}
		all++
		if m.Reached {
			present++
		}
	}
	return all, present
}

// mayRecover returns an error if the servers have a majority without a recovery.
func (s Survey) mayRecover() error {
	all, present := s.voters()
	switch needed := all/2 + 1; {
	case len(s.Members) == 1:
		return errors.New("there is nothing to recover: this is the only server. Start it as usual")
	case present >= needed:
		return fmt.Errorf("refused: of %d voters %d are there, this one included, and %d are enough. "+
			"Start this server as usual; remove those that are lost by `mainstay server remove`", all, present, needed)
	}
	return nil
}

// Lost lists the servers that a recovery gives up.
func (s Survey) Lost() (names []string) {
	for _, m := range s.Members {
		if m.Name != s.Server {
			names = append(names, m.Name)
		}
	}
	return names
}

// TakeSurvey reads the data directory of a stopped server, and checks which other servers answer.
func TakeSurvey(ctx context.Context, dataDir string) (Survey, error) {
	release, err := datadir.Lock(dataDir)
	if err != nil {
		return Survey{}, err
	}
	defer release()
	survey, _, err := look(ctx, dataDir)
	return survey, err
}

// look briefly opens the server's log, without listening on a port, and asks the other servers how far their logs go.
func look(ctx context.Context, dataDir string) (Survey, []raftlog.Server, error) {
	self, err := datadir.ReadServer(dataDir)
	if err != nil {
		return Survey{}, nil, fmt.Errorf("%s is not the data directory of a server: %w", dataDir, err)
	}
	authority, err := pki.Open(filepath.Join(dataDir, "pki"), time.Now)
	if err != nil {
		return Survey{}, nil, err
	}
	p := &peers.Peers{
		ID:    self.Name,
		Store: state.New(tables.Schema(), time.Now),
		Self:  authority.Renewing(pki.Identity{Name: self.Name, Group: pki.GroupServers}),
	}
	p.Raft, err = raftlog.Open(raftlog.Config{
		Dir:     filepath.Join(dataDir, "raft"),
		ID:      self.Name,
		Store:   p.Store,
		Streams: raftlog.NewStreams("", p.DialTLS),
		Look:    true,
	})
	if err != nil {
		return Survey{}, nil, err
	}
	defer p.Raft.Close()
	list, err := members.New(p, members.Config{}).List(ctx)
	if err != nil {
		return Survey{}, nil, err
	}
	inLog, err := p.Raft.Members(ctx)
	if err == nil && !slices.ContainsFunc(inLog, func(s raftlog.Server) bool { return s.ID == self.Name }) {
		err = fmt.Errorf("server %s was removed from the cluster, or never became a member: "+
			"its data is of no use for this. Recover another server", self.Name)
	}
	return Survey{Server: self.Name, Members: list, Index: p.Raft.Index()}, inLog, err
}
