package status

import (
	"context"
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Server is one of the cluster's servers, as the server that responded sees it.
type Server struct {
	Name      string `json:"name"`
	Address   string `json:"address"`
	Role      string `json:"role"` // Voter, NonVoter or Pending
	Leader    bool   `json:"leader"`
	Reachable bool   `json:"reached"`           // the server responded to this check
	Lag       uint64 `json:"lag"`               // replication lag in log entries; valid only if Reachable
	Version   string `json:"version"`           // Mainstay version
	Level     int    `json:"level,omitempty"`   // newest supported storage format level; 0 if not known yet
	Problem   string `json:"trouble,omitempty"` // why the server cannot write, and what to do

	// Repository is set if the server cannot start a new cluster from its repository, and says why.
	Repository *object.ClusterStatus `json:"repository,omitempty"`
}

const RoleVoter = "Voter"

type ServerList []Server

// readServers asks one server for the list of all servers. The request needs no quorum. The list is empty if the server
// is too old to have the endpoint.
func readServers(ctx context.Context, c *client.Client) (list ServerList, err error) {
	err = c.Get(ctx, client.Request{Path: "/mainstay/v1/servers"}, &list)
	if client.IsNotFound(err) {
		return nil, nil
	}
	return list, err
}

// noQuorumReason says why the cluster cannot accept writes: there is no quorum, or no leader. It returns "" if the
// cluster has a quorum and a leader.
func (l ServerList) noQuorumReason() string {
	voters := 0
	leader := ""
	missing := []string{}
	for _, s := range l {
		if s.Role != RoleVoter {
			continue
		}
		voters++
		if s.Leader && s.Reachable {
			leader = s.Name
		}
		if !s.Reachable {
			missing = append(missing, s.Name+" ("+s.Address+")")
		}
	}
	reachable := voters - len(missing)
	needed := voters/2 + 1
	switch {
	case voters == 0:
		return ""
	case reachable < needed:
		return fmt.Sprintf("no quorum: %d of %d servers are reachable, %d are required: restart %s, "+
			"or check the network between them",
			reachable, voters, needed, strings.Join(missing, " or "))
	case leader == "":
		return fmt.Sprintf("no leader: %d of %d servers are reachable, but none is the leader%s",
			reachable, voters, l.noLeaderReason())
	}
	return ""
}

// noLeaderReason says why no reachable server is the leader. The result is meant to be appended to a sentence.
func (l ServerList) noLeaderReason() string {
	var problems []string
	for _, s := range l {
		if s.Problem != "" {
			problems = append(problems, s.problemText())
		}
	}
	if len(problems) > 0 {
		return ": " + strings.Join(problems, "; ")
	}
	return " yet: an election takes seconds; if this persists, check their logs"
}

func (s Server) problemText() string { return s.Name + " cannot write: " + s.Problem }

// unusableRepository returns the repository's status if a new cluster cannot be started from that repository, or else
// nil.
func (l ServerList) unusableRepository() *object.ClusterStatus {
	for _, s := range l {
		if s.Repository != nil {
			return s.Repository
		}
	}
	return nil
}

// addServers adds the list of servers. Without a quorum, the cluster counts as not converged.
func (s *Status) addServers(list ServerList) {
	s.Servers = list
	if reason := list.noQuorumReason(); reason != "" {
		s.setNoQuorum(reason)
	}
}

func (s *Status) setNoQuorum(reason string) {
	s.NoQuorum = reason
	s.Converged = false
	s.Why = "the cluster is read-only; running workloads are not affected"
}

// serverCells returns "s1 is the leader · s2 is up to date · s3 is 12 entries behind", and a cell for each problem. It
// returns nothing for a single healthy server.
func serverCells(s Status) []output.Cell {
	if len(s.Servers) == 0 || len(s.Servers) == 1 && s.NoQuorum == "" {
		return nil
	}
	var warnings []output.Cell
	leader, others := "no leader", []string{}
	for _, m := range s.Servers {
		switch {
		case m.Role == "Pending":
			warnings = append(warnings, output.Yellow.Cell(fmt.Sprintf("%s at %s is joining", m.Name, m.Address)))
		case !m.Reachable:
			warnings = append(warnings, output.Yellow.Cell(fmt.Sprintf("%s at %s is unreachable", m.Name, m.Address)))
		case m.Problem != "" && s.NoQuorum == "":
			warnings = append(warnings, output.Yellow.Cell(m.problemText()))
		case m.Leader:
			leader = m.Name + " is the leader"
		case m.Lag > 0:
			others = append(others, fmt.Sprintf("%s is %d entries behind", m.Name, m.Lag))
		default:
			others = append(others, m.Name+" is up to date")
		}
	}
	if s.NoQuorum != "" {
		stale := "showing the local state of " + s.Server + ", which may be stale"
		warnings = append(warnings, output.Red.Cell(s.NoQuorum), output.Plain(stale))
	}
	return append(output.PlainCells(strings.Join(append([]string{leader}, others...), " · ")), warnings...)
}
