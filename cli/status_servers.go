package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/object"
)

// Server is one of the cluster's servers, as the server that answered sees it.
type Server struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Role    string `json:"role"` // Voter, NonVoter or Pending
	Leader  bool   `json:"leader"`
	Reached bool   `json:"reached"`           // it answered just now
	Lag     uint64 `json:"lag"`               // how many log entries it lacks; meaningless if it was not reached
	Version string `json:"version"`           // of Mainstay
	Level   int    `json:"level,omitempty"`   // the newest format level that it can read; 0 if not known yet
	Trouble string `json:"trouble,omitempty"` // why it cannot write, and what to do

	// Repository is set if the server cannot start a new cluster from its repository, and says why.
	Repository *object.ClusterStatus `json:"repository,omitempty"`
}

const roleVoter = "Voter"

type serverList []Server

// readServers asks one server for the list of all servers, which needs no quorum. The list is empty if the server is
// too old to have the endpoint.
func readServers(ctx context.Context, c *client) (list serverList, err error) {
	if err = c.get(ctx, request{path: "/mainstay/v1/servers"}, &list); isNotFound(err) {
		return nil, nil
	}
	return list, err
}

// whyNoQuorum says why nothing can be written: there is no quorum, or no leader. It returns "" if there are both.
func (l serverList) whyNoQuorum() string {
	voters := 0
	leader := ""
	missing := []string{}
	for _, s := range l {
		if s.Role != roleVoter {
			continue
		}
		voters++
		if s.Leader && s.Reached {
			leader = s.Name
		}
		if !s.Reached {
			missing = append(missing, s.Name+" ("+s.Address+")")
		}
	}
	answering := voters - len(missing)
	needed := voters/2 + 1
	switch {
	case voters == 0:
		return ""
	case answering < needed:
		return fmt.Sprintf("no quorum: %d of %d servers answer, and %d are needed: "+
			"start %s again, or see why the network keeps them apart",
			answering, voters, needed, strings.Join(missing, " or "))
	case leader == "":
		return fmt.Sprintf("no leader: %d of %d servers answer, and none leads%s", answering, voters, l.whyNoLeader())
	}
	return ""
}

// whyNoLeader says why no reachable server is the leader. The result is meant to be appended to a sentence.
func (l serverList) whyNoLeader() string {
	var troubles []string
	for _, s := range l {
		if s.Trouble != "" {
			troubles = append(troubles, s.troubleText())
		}
	}
	if len(troubles) > 0 {
		return ": " + strings.Join(troubles, "; ")
	}
	return " yet: that takes seconds; if it lasts, their logs say why"
}

func (s Server) troubleText() string { return s.Name + " writes nothing: " + s.Trouble }

// unusableRepository returns what is known about the repository if no new cluster can be started from it, else nil.
func (l serverList) unusableRepository() *object.ClusterStatus {
	for _, s := range l {
		if s.Repository != nil {
			return s.Repository
		}
	}
	return nil
}

// addServers adds the list of servers. Without a quorum, the cluster counts as not converged.
func (s *Status) addServers(list serverList) {
	s.Servers = list
	s.NoQuorum = list.whyNoQuorum()
	if s.NoQuorum != "" {
		s.Converged = false
		s.Why = "nothing can be changed now: what runs keeps running"
	}
}

// serversText returns "s1 leads · s2 is up to date · s3 is 12 entries behind", and a line for each server that does not
// work.
func serversText(s Status) (text string, wrong []string) {
	leader, others := "none leads", []string{}
	for _, m := range s.Servers {
		switch {
		case m.Role == "Pending":
			wrong = append(wrong, fmt.Sprintf("%s at %s is joining", m.Name, m.Address))
		case !m.Reached:
			wrong = append(wrong, fmt.Sprintf("%s at %s does not answer", m.Name, m.Address))
		case m.Trouble != "" && s.NoQuorum == "":
			wrong = append(wrong, m.troubleText())
		case m.Leader:
			leader = m.Name + " leads"
		case m.Lag > 0:
			others = append(others, fmt.Sprintf("%s is %d entries behind", m.Name, m.Lag))
		default:
			others = append(others, m.Name+" is up to date")
		}
	}
	return strings.Join(append([]string{leader}, others...), " · "), wrong
}
