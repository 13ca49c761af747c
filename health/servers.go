package health

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// forgeGrace is how long calls to the Git host may fail before it counts.
	forgeGrace = time.Minute
	// minForgeTokenValidity tells tokens that a person must renew from those that a program renews every few hours.
	minForgeTokenValidity = 12 * time.Hour
)

const (
	reasonNoQuorum          = "NoQuorum"
	reasonServerUnreachable = "ServerUnreachable"
	reasonServerCannotWrite = "ServerCannotWrite"
	reasonServerLacksKey    = "ServerLacksKey"
	reasonForgeFailing      = "ForgeFailing"
)

// Server is what the leader knows about one server.
type Server struct {
	Name        string
	Node        string // see NodeOfServer
	Unreachable bool
	LacksKey    bool
	DiskProblem string // why it cannot write, or ""
}

// NodeOfServer returns the node that runs on the machine of a server, or "". They have the same name or address.
func NodeOfServer(view state.Reader, name string) string {
	names := []string{name}
	if server, ok := state.Get[*object.Server](view, state.Key{Name: name}); ok {
		for _, address := range []string{server.Spec.Address, server.Spec.Endpoint} {
			if host, _, err := net.SplitHostPort(address); err == nil {
				names = append(names, host)
			}
		}
	}
	isShared := func(a corev1.NodeAddress) bool { return slices.Contains(names, a.Address) }
	for node := range state.List[*corev1.Node](view, "") {
		if slices.Contains(names, node.Name) || slices.ContainsFunc(node.Status.Addresses, isShared) {
			return node.Name
		}
	}
	return ""
}

// JudgeServers checks the servers of a cluster that has a leader.
func JudgeServers(servers []Server) (checks []Check) {
	for _, s := range servers {
		subject := Ref{Kind: kindServer, Name: s.Name}
		if s.LacksKey && s.DiskProblem == "" {
			text := "server " + s.Name + " does not have the cluster's key, so it cannot deploy or back up, " +
				"and may store Secrets in plain text: restart it with --key-file"
			checks = append(checks, newAdvisory(subject, reasonServerLacksKey, text, "mainstay server list").Check)
		}
		reason, text := reasonServerCannotWrite, withDetail("server "+s.Name+" cannot write", s.DiskProblem)
		if s.Unreachable {
			reason, text = reasonServerUnreachable, fmt.Sprintf("server %s is unreachable", s.Name)
		} else if s.DiskProblem == "" {
			continue
		}
		v := newAdvisory(subject, reason, text, "mainstay server list")
		v.State = Down
		if s.Unreachable && s.Node != "" {
			v.DependsOn = []Ref{{Kind: kindNode, Name: s.Node}}
		}
		checks = append(checks, v.Check)
	}
	return checks
}

// JudgeQuorum returns the check of a server that has no contact with a leader. It cannot tell whether the servers that
// it does not reach are down, or have a quorum of their own.
func JudgeQuorum(own Server, unreachable []string) []Check {
	const effect = "containers keep running, but nothing is deployed or rescheduled"
	text := "server " + own.Name + " knows no leader. Without one, " + effect
	switch {
	case own.DiskProblem != "":
		text = withDetail("server "+own.Name+" cannot write", own.DiskProblem)
	case len(unreachable) > 0:
		text = fmt.Sprintf("server %s cannot reach %s. If there is no quorum without %[1]s, %[3]s",
			own.Name, strings.Join(unreachable, " and "), effect)
	}
	return []Check{newVerdict(clusterPart(partQuorum), Down, reasonNoQuorum, text, "mainstay server list").Check}
}

// Forge is the outcome of the calls to the Git host's API.
type Forge struct {
	Problem      string // why the last call failed, or ""
	FailingSince time.Time
	TokenExpires time.Time // zero if the Git host does not say
	TokenSeen    time.Time // when that token was first used
}

// JudgeForge checks the Git host's API, and the token for it. previous is the last result, on any server.
func JudgeForge(f Forge, previous []Check, now time.Time) []Check {
	const command = "mainstay events -n default"
	subject := clusterPart(partForge)
	wasFailing := len(previous) > 0 && previous[0].Reason == reasonForgeFailing
	switch {
	case f.Problem != "" && (wasFailing || now.Sub(f.FailingSince) >= forgeGrace):
		text := withDetail("the Git host gets no commit statuses and pull request plans", f.Problem)
		v := newAdvisory(subject, reasonForgeFailing, text, command)
		v.Since = f.FailingSince
		return []Check{v.Check}
	case f.TokenExpires.Sub(f.TokenSeen) >= minForgeTokenValidity && f.TokenExpires.Sub(now) <= tokenWarning:
		text := "the token in the servers' --forge-token file expires on " + formatDate(f.TokenExpires)
		return []Check{newAdvisory(subject, reasonCredentialExpiring, text, "").Check}
	}
	return nil
}
