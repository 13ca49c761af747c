package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/joinclient"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestP11ServerWithoutKeyNeitherJoinsNorLeads(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	until(t, c.servers[0], "three have a vote", voters("s1", "s2", "s3"))
	key, _ := servertest.NewKey(t)
	_, followers := c.followers(t)
	keyed := followers[0]
	c.stop(t, keyed)
	c.fixtures[keyed].configure = func(cfg *Config) { cfg.Key = key }
	c.start(t, keyed)
	eventually(t, "the server with the key does not lead", func() bool {
		leader, _ := c.servers[keyed].raft.Leader()
		return leader == c.fixtures[keyed].name
	})
	eventually(t, "the other servers are not reported", func() bool {
		findings := c.servers[keyed].health.Current().Report(nil).Findings
		return slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Reason == "ServerLacksKey" })
	})

	text := c.fixtures[keyed].token(t, join.TokenRequest{Role: object.RoleServer, Once: true})
	token, err := jointoken.Parse(text)
	must(t, err)
	client := joinclient.New(token, []string{c.fixtures[keyed].at})
	wrong, _ := servertest.NewKey(t)
	for _, other := range []*agekey.Key{nil, wrong} {
		joining := &nodeproto.JoiningServer{Name: "s4", Address: "127.0.0.1:1", Level: object.Level}
		joining.Recipients = other.Recipients()
		_, err := client.Join(t.Context(), nodeproto.JoinRequest{Token: text, Server: joining})
		if err == nil || !strings.Contains(err.Error(), "--key-file") {
			t.Errorf("join with the keys %v: %v", joining.Recipients, err)
		}
	}
	c.addServer(t, c.fixtures[keyed], "s4")
}
