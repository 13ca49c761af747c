package daemon

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/node/network/nft"
	"github.com/mainstay-cluster/mainstay/node/network/policy"
)

func TestTableGuardIgnoresForeignTablesAndEndpoints(t *testing.T) {
	g := &tableGuard{policies: policy.New(policy.Config{}), others: []table{newTable("services")}}
	for d, want := range map[nft.Deletion]bool{
		{Table: "filter"}:                                          false,
		{Table: "services", ElementsOnly: true}:                    false,
		{Table: "services"}:                                        true,
		{Table: g.policies.Name() + "-ipv6-2", ElementsOnly: true}: true,
		{}: true,
	} {
		if got := g.record(d); got != want {
			t.Errorf("%+v: got %v", d, got)
		}
	}
}
