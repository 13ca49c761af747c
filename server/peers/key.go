package peers

import (
	"context"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// KeyRule says which key a server needs.
type KeyRule struct {
	// Recipients are the abbreviated public keys that most servers have. One of them is enough, as during a rotation.
	Recipients []string
	// IsEncrypted is also set if only the repository shows that there is a key.
	IsEncrypted bool
}

// KeyRuleOf returns the rule of a cluster, from the result of raftlog.Log.Servers.
func KeyRuleOf(r state.Reader, servers []raftlog.Server) (rule KeyRule) {
	holders, most := map[string]int{}, 0
	for _, s := range servers {
		for _, recipient := range s.Recipients {
			holders[recipient]++
			most = max(most, holders[recipient])
		}
	}
	maps.DeleteFunc(holders, func(_ string, n int) bool { return n < most })
	rule.Recipients = slices.Sorted(maps.Keys(holders))
	cluster := tables.Cluster(r)
	rule.IsEncrypted = most > 0 || cluster != nil && cluster.Status.ClusterKey != ""
	return rule
}

// Allows reports whether a server with these abbreviated public keys has the cluster's key.
func (k KeyRule) Allows(recipients []string) bool {
	fits := func(recipient string) bool { return len(k.Recipients) == 0 || slices.Contains(k.Recipients, recipient) }
	return !k.IsEncrypted || slices.ContainsFunc(recipients, fits)
}

// HasClusterKey reports whether a host with these public keys could be a server.
func (p *Peers) HasClusterKey(ctx context.Context, recipients []string) (bool, error) {
	servers, err := p.Raft.Servers(ctx)
	return KeyRuleOf(p.Store.View(), servers).Allows(agekey.ShortRecipients(recipients)), err
}
