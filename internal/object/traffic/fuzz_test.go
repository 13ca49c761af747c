package traffic_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// FuzzBalancerRange checks that an accepted range has IPv4 addresses, the lower one first.
func FuzzBalancerRange(f *testing.F) {
	for _, text := range []string{"192.0.2.10", "192.0.2.10 - 192.0.2.20", "192.0.2.16/28", "0.0.0.0/0"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		cluster := &object.Cluster{}
		cluster.Spec.LoadBalancer = &object.LoadBalancerSpec{Addresses: []string{text}}
		ranges, _ := traffic.BalancerRanges(cluster)
		for _, r := range ranges {
			if !r.First.Is4() || !r.Last.Is4() || r.Last.Less(r.First) {
				t.Errorf("the range is %v", r)
			}
		}
	})
}
