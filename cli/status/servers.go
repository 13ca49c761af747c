package status

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/health/quorum"
)

// addServers adds the list of servers. Without a quorum, the cluster counts as not converged.
func (s *Status) addServers(list []quorum.Member) {
	for i := range list {
		list[i].EncryptedFor = nil // only `server list` shows the keys
	}
	s.Servers = list
	if reason := quorum.WhyReadOnly(list); reason != "" {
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
		case m.Role == quorum.Pending:
			warnings = append(warnings, output.Yellow.Cell(fmt.Sprintf("%s at %s is joining", m.Name, m.Address)))
		case !m.Reachable:
			warnings = append(warnings, output.Yellow.Cell(fmt.Sprintf("%s at %s is unreachable", m.Name, m.Address)))
		case m.Problem != "" && s.NoQuorum == "":
			warnings = append(warnings, output.Yellow.Cell(m.ProblemText()))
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
