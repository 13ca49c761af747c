//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"testing"
)

// The status reports a firewall that is turned on while Pods run, until it lets their packets through again.
func TestStatusReportsAFirewallThatBlocksPods(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 1)})
	c.up(t)
	c.converge(t, c.head(t))
	report := regexp.MustCompile(`firewall: .*(nameserver|DNS)`)
	awaitReport := func(want bool) {
		t.Helper()
		eventually(t, fmt.Sprintf("status reports a firewall: %t", want), func() error {
			out, _ := c.try("status")
			if report.MatchString(out) != want {
				return errors.New(out)
			}
			return nil
		})
	}
	awaitReport(false)
	c.host.Run(t, "nft", `add table inet own; add chain inet own in { type filter hook input priority 0; };
		add rule inet own in iifname != "lo" udp dport 53 reject`)
	awaitReport(true)
	c.host.Run(t, "nft", "delete table inet own")
	awaitReport(false)
}

func TestP16HealthNamesTheCommandsThatLetNodesReachPods(t *testing.T) {
	t.Parallel()
	f := newWeb(t, 2)
	client, server := f.nodes[0], f.nodes[1]
	target := f.pods(t, "-l", "app=web", "--field-selector", "spec.nodeName="+server.name)[0]
	request := []string{"timeout", "2", "busybox", "wget", "-q", "-O-", "http://" + target.IP + ":8080/"}
	for _, closePort := range []string{
		"ufw default allow incoming; ufw route deny to any port 8080; ufw --force enable",
		"iptables -I DOCKER-USER -i eth0 -p tcp --dport 8080 -j DROP",
	} {
		server.host.UFW(t, closePort)
		f.awaitReport(t, []string{"health"}, "blocks traffic from node "+client.name+" to Pods at port 8080/tcp")
		if _, err := client.run(request[0], request[1:]...); err == nil {
			t.Errorf("the port is open after `%s`", closePort)
		}
		report, _ := f.try("health") // it fails because of the finding
		for _, command := range regexp.MustCompile("run `(.*?)`").FindAllStringSubmatch(report, -1) {
			server.host.UFW(t, command[1])
		}
		client.awaitOutput(t, request, "from web-")
		f.awaitNoFinding(t, "blocks")
	}
}
