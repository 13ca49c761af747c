//go:build integration

package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// hostState is what a program may leave behind on a host. The keys are the commands, files and API paths that show it.
type hostState map[string][]string

// readHostState returns the network configuration, kernel settings and engine objects of a host.
func readHostState(t testing.TB, host *testhost.Host) hostState {
	t.Helper()
	found := hostState{}
	for _, command := range []string{
		"ip -o link show",
		"ip -o address show",
		"ip -o -4 route show table all",
		"ip -o -6 route show table all",
		"ip -o -4 rule show",
		"ip -o neigh show nud permanent",
		"nft list ruleset",
		"iptables-save",
		"ip6tables-save",
	} {
		words := strings.Fields(command)
		found[command] = stableLines(host.Run(t, words[0], words[1:]...))
	}
	// grep returns an error because some of the files cannot be read.
	settings, _ := host.Command(t.Context(), "grep", "-rs", ".", "/proc/sys/net").Output()
	if len(settings) == 0 {
		t.Fatal("the kernel's settings cannot be read")
	}
	found["/proc/sys/net"] = stableLines(string(settings))
	for _, list := range []string{"/containers/json?all=1", "/volumes", "/networks", "/images/json?all=1"} {
		var response any
		host.API(t, "GET", list, nil, &response)
		found[list] = identities(response)
	}
	return found
}

var (
	// volatile matches output that changes on its own.
	volatile = regexp.MustCompile(strings.Join([]string{
		`^\d+: `, // index of a link
		`^#.*`,   // comments, which contain the time
		`counter packets \d+ bytes \d+`,
		`\[\d+:\d+\]`,               // counters of iptables
		`(valid|preferred)_lft \S+`, // lifetimes of addresses
		`^.*local fe80::.*`,         // addresses that the kernel assigns
		`tentative `,                // until the kernel has found no duplicate of an address
		`nf_conntrack_(count|buckets):.*`,
		`/random/.*`,
	}, "|"))
	spaces = regexp.MustCompile(`\s+`)
)

// stableLines returns a text's lines without their volatile parts, sorted.
func stableLines(text string) []string {
	var lines []string
	for line := range strings.Lines(text) {
		line = spaces.ReplaceAllString(volatile.ReplaceAllString(line, ""), " ")
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}

// identities returns the ids and names in a list from the engine's API.
func identities(list any) []string {
	var found []string
	switch list := list.(type) {
	case []any:
		for _, item := range list {
			found = append(found, identities(item)...)
		}
	case map[string]any:
		if volumes, ok := list["Volumes"]; ok {
			return identities(volumes)
		}
		named, _ := json.Marshal([]any{list["Id"], list["Name"], list["Names"], list["RepoTags"]})
		found = append(found, string(named))
	}
	slices.Sort(found)
	return found
}

// checkCleanup runs `cleanup` on a node. Its host must then be as it was before it joined.
func (m *fleetNode) checkCleanup(t *testing.T) {
	m.stop(t)
	if during := readHostState(t, m.host); cmp.Equal(m.before, during) {
		t.Fatal("a node leaves no traces on its host, so this test proves nothing")
	}
	cleanup := []string{"cleanup", "--data-dir", m.data, "--docker-host", m.host.DockerHost()}
	if out, err := m.run(m.bin, cleanup...); err != nil {
		t.Fatal(err, out)
	}
	// Nothing of Mainstay runs any more, but the kernel removes links and updates their state in the background.
	eventually(t, "the host is restored", func() error {
		if diff := cmp.Diff(m.before, readHostState(t, m.host)); diff != "" {
			return fmt.Errorf("-before it joined +after it left:\n%s", diff)
		}
		return nil
	})
}
