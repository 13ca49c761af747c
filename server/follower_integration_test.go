//go:build integration

package server

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// An agent that only knows a follower works like any other. Its token is created there and it joins there, its reports
// reach the leader, and every server can read its logs.
func TestAgentWorksThroughFollower(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	_, others := c.followers(t)
	near, next := others[0], others[1]
	m := newTestNode(t, "n1")
	m.host.Behave(func(runtime.ContainerConfig) runtimetest.Behaviour {
		return runtimetest.Behaviour{Output: "hello\n"}
	})
	m.startAgent(t, c.servers[near], c.fixtures[near].token(t, join.TokenRequest{Role: object.RoleAgent}))
	until(t, c.servers[near], "3 Pods run", servertest.Converged(3))
	before, _ := state.Get[*corev1.Node](c.servers[near].store.View(), state.Key{Name: "n1"})
	c.makeLeader(t, next)
	began := time.Now()
	eventually(t, "the new leader does not hear of the node", func() bool {
		beats := c.servers[next].heartbeats.Term()
		if beats == nil {
			return false
		}
		at, ok := beats.Last("n1")
		return ok && at.After(began)
	})
	c.fixtures[near].commit(t, map[string]string{"web.yaml": webWithReplicas(4)})
	until(t, c.servers[near], "4 Pods run", servertest.Converged(4))
	after, _ := state.Get[*corev1.Node](c.servers[near].store.View(), state.Key{Name: "n1"})
	was := object.NodeCondition(before, corev1.NodeReady)
	is := object.NodeCondition(after, corev1.NodeReady)
	if is.Status != corev1.ConditionTrue || !is.LastTransitionTime.Equal(&was.LastTransitionTime) {
		t.Errorf("the node was %+v and is %+v", was, is)
	}
	for i := range c.servers {
		for pod := range state.List[*corev1.Pod](c.servers[near].store.View(), "") {
			if code, log := c.get(t, i, "/api/v1/namespaces/default/pods/"+pod.Name+"/log"); code != http.StatusOK ||
				log != "hello\n" {
				t.Errorf("log of %s through %s: %d %q", pod.Name, c.fixtures[i].name, code, log)
			}
		}
	}
}

func TestFollowerCreatesAndRevokesTokens(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	admin := c.fixtures[others[0]].admin()
	text := c.fixtures[others[0]].token(t, join.TokenRequest{Role: object.RoleAgent})
	token, err := jointoken.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	if known, err := admin.RevokeToken(t.Context(), token.ID); err != nil || !known {
		t.Errorf("revoked: %t, %v", known, err)
	}
	i := slices.IndexFunc(c.servers[leader].gate.Tokens(), func(l join.TokenInfo) bool {
		return l.ID == token.ID && l.State == "revoked"
	})
	if i < 0 {
		t.Errorf("the leader has the tokens %+v", c.servers[leader].gate.Tokens())
	}
	if _, err := admin.CreateToken(t.Context(), join.TokenRequest{Role: "king"}); err == nil ||
		!strings.Contains(err.Error(), `not "king"`) {
		t.Errorf("the leader's refusal reads %v", err)
	}
}

// Without a quorum, a server serves only clients that accept old data. All others are told what is wrong.
func TestServerReportsLostQuorum(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	c.create(t, leader, "known")
	lone := others[0]
	if code, body := c.get(t, lone, configMaps+"/known"); code != http.StatusOK {
		t.Fatalf("%d %s", code, body)
	}
	c.isolate(lone)
	for range 2 { // the second request fails immediately, since the lost quorum is known by then
		code, body := c.get(t, lone, configMaps+"/known")
		if code != http.StatusServiceUnavailable ||
			!strings.Contains(body, "no quorum: 1 of 3 voters are reachable, and 2 are needed") {
			t.Errorf("%d %s", code, body)
		}
	}
	if code, body := c.get(t, lone, configMaps+"/known?resourceVersion=0"); code != http.StatusOK {
		t.Errorf("a read that accepts old data: %d %s", code, body)
	}
	if code, body := c.get(t, lone, "/readyz"); code != http.StatusServiceUnavailable ||
		!strings.Contains(body, "no contact with a leader") {
		t.Errorf("readyz: %d %s", code, body)
	}
	code, body := c.get(t, lone, "/mainstay/v1/servers")
	var list []quorum.Member
	if err := json.Unmarshal([]byte(body), &list); err != nil || code != http.StatusOK || len(list) != 3 {
		t.Fatalf("servers: %d %s", code, body)
	}
	for _, m := range list {
		if m.Reachable != (m.Name == c.fixtures[lone].name) {
			t.Errorf("%+v", m)
		}
	}
	if code, body := c.get(t, others[1], configMaps+"/known"); code != http.StatusOK {
		t.Errorf("a server of the majority: %d %s", code, body)
	}
	c.heal()
	eventually(t, "it does not read again once it is back", func() bool {
		code, _ := c.get(t, lone, configMaps+"/known")
		return code == http.StatusOK
	})
}

// readWatchEvents reads n events of a watch. It returns the names of the objects and the newest version.
func readWatchEvents(t *testing.T, events *bufio.Scanner, n int) (names []string, version string) {
	t.Helper()
	for len(names) < n && events.Scan() {
		var e struct {
			Type   string
			Object corev1.ConfigMap
		}
		if err := json.Unmarshal(events.Bytes(), &e); err != nil {
			t.Fatal(err)
		}
		names, version = append(names, e.Type+" "+e.Object.Name), e.Object.ResourceVersion
	}
	return names, version
}

// Versions mean the same on every server, so a watch can continue with another one.
func TestWatchResumesOnAnotherServer(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	leader, others := c.followers(t)
	version := fmt.Sprint(c.servers[leader].store.View().Version)
	var want, got []string
	for n := range 30 {
		name := fmt.Sprintf("cm%02d", n)
		c.create(t, leader, name)
		want = append(want, "ADDED "+name)
	}
	for _, i := range []int{others[0], others[1], leader} {
		ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
		resp := c.openAsViewer(ctx, t, i, configMaps+"?watch=true&"+withoutRootCA+"&resourceVersion="+version)
		var names []string
		names, version = readWatchEvents(t, bufio.NewScanner(resp.Body), 10)
		got = append(got, names...)
		cancel()
	}
	if !slices.Equal(got, want) {
		t.Errorf("watched %v, want %v", got, want)
	}
}

// A follower has the newest commit decoded already. When it becomes the leader, it reads only what the next commit
// changes.
func TestNewLeaderParsesOnlyChangedFiles(t *testing.T) {
	t.Parallel()
	one := func(name, value string) string {
		return fmt.Sprintf("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: %s}\ndata: {v: %q}\n", name, value)
	}
	files := map[string]string{"web.yaml": web, "a.yaml": one("a", "1"), "b.yaml": one("b", "1")}
	c := newThreeServers(t, files)
	leader, others := c.followers(t)
	token := c.fixtures[leader].token(t, join.TokenRequest{Role: object.RoleAgent})
	newTestNode(t, "n1").startAgent(t, c.servers[leader], token)
	successor := c.servers[others[0]]
	until(t, successor, "the first commit is active", active(c.fixtures[0].head(t)))
	read := func() int { return int(successor.cfg.Git.Loader.Stats().Parsed) }
	eventually(t, "the next leader does not have the commit", func() bool { return read() == len(files) })
	c.makeLeader(t, others[0])
	c.fixtures[0].commit(t, map[string]string{"b.yaml": one("b", "2")})
	until(t, successor, "the next commit is active", active(c.fixtures[0].head(t)))
	if n := read() - len(files); n != 1 {
		t.Errorf("the new leader read %d files for a commit that changes one", n)
	}
}
