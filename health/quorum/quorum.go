// Package quorum says whether the servers have a majority, and why a cluster is read-only.
package quorum

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Roles of a Member.
const (
	Voter    = "Voter"
	NonVoter = "NonVoter"
	Pending  = "Pending" // admitted by a token, but not a Raft member yet
)

// Member describes a server, as seen by the server that lists it.
type Member struct {
	Name      string `json:"name"`
	Address   string `json:"address"`
	Role      string `json:"role"`
	Leader    bool   `json:"leader"`
	Reachable bool   `json:"reached"`           // whether the server responded just now
	Lag       uint64 `json:"lag"`               // log entries behind; only valid if Reachable
	Version   string `json:"version"`           // Mainstay's version; "" if not known yet
	Level     int    `json:"level,omitempty"`   // newest supported storage format level; 0 if not known yet
	Problem   string `json:"trouble,omitempty"` // why the server cannot write, and what to do
	// EncryptedFor lists the public keys that the server's data directory is encrypted for. It is only valid if
	// Reachable. Post-quantum keys are abbreviated.
	EncryptedFor []string `json:"encryptedFor,omitempty"`
	// Repository says why a new cluster cannot start from its repository. It is set only for the server that creates
	// the list, and is nil if there is no such problem.
	Repository *object.ClusterStatus `json:"repository,omitempty"`
}

// Quorum counts the voters among the servers.
type Quorum struct{ Voters, Reachable, Required int }

// Of returns the Quorum of a list of servers.
func Of(members []Member) (q Quorum) {
	for _, m := range members {
		if m.Role != Voter {
			continue
		}
		q.Voters++
		if m.Reachable {
			q.Reachable++
		}
	}
	q.Required = q.Voters/2 + 1
	return q
}

// IsLost reports whether too few voters are reachable to elect a leader.
func (q Quorum) IsLost() bool { return q.Reachable < q.Required }

// WhyReadOnly says why the servers cannot accept writes: there is no quorum, or no leader. It returns "" if they can,
// or if the list is empty.
func WhyReadOnly(members []Member) string {
	var missing, problems []string
	hasLeader := false
	for _, m := range members {
		if m.Role == Voter && !m.Reachable {
			missing = append(missing, m.Name+" ("+m.Address+")")
		}
		if m.Problem != "" {
			problems = append(problems, m.ProblemText())
		}
		hasLeader = hasLeader || m.Leader && m.Reachable
	}
	q := Of(members)
	reachable := fmt.Sprintf("%d of %d servers are reachable", q.Reachable, q.Voters)
	switch {
	case q.Voters == 0, hasLeader && !q.IsLost():
		return ""
	case q.IsLost():
		return fmt.Sprintf("no quorum: %s, %d are required: restart %s, or check the network between them",
			reachable, q.Required, strings.Join(missing, " or "))
	case len(problems) > 0:
		return "no leader: " + reachable + ", but none is the leader: " + strings.Join(problems, "; ")
	}
	return "no leader: " + reachable + ", but none is the leader yet: " +
		"an election takes seconds; if this persists, check their logs"
}

// ProblemText describes a server that has a Problem.
func (m Member) ProblemText() string { return m.Name + " cannot write: " + m.Problem }
