//go:build integration

package gettingstarted

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestYourFirstCluster(t *testing.T) {
	t.Parallel()
	mainstay := binaries.Build(t, module+"/cmd/mainstay")
	path := "PATH=" + filepath.Dir(mainstay) + ":" + testdata(t) + ":" + os.Getenv("PATH")
	network, machines := testhost.NewNetwork(t), map[string]*session{}
	var addresses []string
	for i, host := range []*testhost.Host{network.Host(t), network.BareHost(t), network.BareHost(t)} {
		// A server advertises the address of its default route.
		host.Run(t, "ip", "route", "replace", "default", "dev", "eth0")
		machines[host.IP.String()] = newMachine(t, host, path, "MAINSTAY_TIMEOUT=4m") // unlike hangTimeout, it explains
		addresses = append(addresses, fmt.Sprint("10.0.0.", i+1), host.IP.String())
	}
	first := machines[addresses[1]]
	first.host.BusyboxImage(t, "busybox:1.37")
	first.do(t, "cd "+filepath.Join(testdata(t), "..", root))
	first.run(t, command{Text: "mainstay lint examples/repo 2>&1 | wc -l", Output: []string{"1"}}) // it has no notes
	for _, c := range readCommands(t, firstClusterPage) {
		c.Text = strings.NewReplacer(addresses...).Replace(c.Text)
		line, isRemote := strings.CutPrefix(c.Text, "ssh root@")
		if !isRemote {
			first.runAll(t, []command{c})
			continue
		}
		address, line, _ := strings.Cut(line, " ")
		_, c.Text = first.shell.run(t, "echo "+line) // the local shell runs the substitutions
		machines[address].run(t, c)
	}
}
