//go:build integration

package daemon

import (
	"context"
	"log/slog"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/network/nft"
	"github.com/mainstay-cluster/mainstay/node/network/policy"
)

// TestMain has put these tests into a network namespace of their own. No periodic check runs in them.
func TestTableGuardRepairsPoliciesFirst(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	run := func(commands string) string {
		t.Helper()
		out, err := exec.Command("nft", commands).CombinedOutput()
		if err != nil {
			t.Fatalf("nft %s: %v: %s", commands, err, out)
		}
		return string(out)
	}
	log := slog.New(slog.DiscardHandler)
	policies := policy.New(policy.Config{Cluster: "c", Node: "n1", Log: log})
	n := nodeproto.NewNetwork()
	n.Peers["n1"] = nodeproto.Peer{Name: "n1", PodCIDR: "10.244.7.0/24", Address: "192.0.2.1"}
	deny := &nodeproto.Policy{Name: "deny", Pods: []string{"10.244.7.2"}, Ingress: &[]nodeproto.PolicyRule{}}
	n.Policies[types.NamespacedName{Name: deny.Name}] = deny
	must(policies.Apply(t.Context(), n, nodeproto.NetworkChange{Full: true}))

	pods, services := newTable("pods"), newTable("services")
	podsRepaired := wakeup.New()
	g := &tableGuard{
		policies:   policies,
		pods:       pods,
		repairPods: func(context.Context) error { podsRepaired.Send(); return nil },
		others:     []table{services},
		log:        log,
	}
	watcher, err := nft.Watch()
	must(err)
	ctx, stop := context.WithCancel(t.Context())
	var running errgroup.Group
	running.Go(func() error { return g.watch(ctx, watcher) })
	defer func() {
		stop()
		must(running.Wait())
		must(policies.Cleanup(t.Context()))
	}()

	for _, damage := range []string{
		"flush ruleset",
		"flush ruleset; add table inet filter; add chain inet filter input",
		"flush map ip POLICIES ingress; delete table ip pods; delete table ip services-2",
		"add table ip POLICIES { flags dormant; }; delete table ip pods; delete table ip services-2",
	} {
		run("add table ip pods; add table ip services-2")
		run(strings.ReplaceAll(damage, "POLICIES", policies.Table()))
		for _, signalled := range []chan struct{}{services.damaged, podsRepaired} {
			select {
			case <-signalled:
			case <-time.After(5 * time.Minute):
				t.Fatalf("after %s, a table is not repaired", damage)
			}
			rules := run("list ruleset")
			if !strings.Contains(rules, "10.244.7.2 : ") || strings.Contains(rules, "dormant") {
				t.Fatalf("after %s, another table comes before the policies:\n%s", damage, rules)
			}
		}
	}
}
