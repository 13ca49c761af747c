package networks

import (
	"strconv"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
)

// composeWeb returns the container of a project's service "web" on the network "proxy".
func composeWeb(project string, address byte) container.Summary {
	networks := map[string]*network.EndpointSettings{"proxy": {IPAddress: proxyAddress(address).String()}}
	return container.Summary{
		ID:              project + "-web-1",
		Labels:          map[string]string{engine.ComposeProjectLabel: project, engine.ComposeServiceLabel: "web"},
		NetworkSettings: &container.NetworkSettingsSummary{Networks: networks},
	}
}

func TestServiceGetsTheAddressOfAContainerThatComposeHasRemoved(t *testing.T) {
	for project, want := range map[string]byte{"blog": 6, "wiki": 5, "shop": 7} { // shop went back to Compose
		b, _ := bookWithWeb(t)
		on := proxyWith(neighborAt("nginx", 9, 1))
		in := &syncInputs{networks: map[string]*dockerNetwork{"proxy": on}}
		b.noteCompose([]container.Summary{composeWeb("wiki", 5), composeWeb("blog", 6), composeWeb("shop", 7)}, nil,
			atSecond(0))
		b.release(in, atSecond(0))
		b.noteCompose(nil, nil, atSecond(2))
		b.release(in, atSecond(3))
		entry := b.open(ambassador.Key{Namespace: project, Service: "web", Network: "proxy"}, project, []string{"web"})
		if got := b.choose(entry, on); got != proxyAddress(want) {
			t.Errorf("%s gets %s", project, got)
		}
		b.record(entry, on, new(neighborAt("ambassador", 2, 4)), atSecond(4))
		if b.staleWarning(entry, on, nil) == "" {
			t.Errorf("%s has another address without a warning", project)
		}
	}
}

func TestComposeDoesNotChangeTheEntryOfAJoinedService(t *testing.T) {
	b, entry := bookWithWeb(t)
	specs := map[ambassador.Key]ambassador.Spec{webOnProxy: {Joins: true}}
	b.noteCompose([]container.Summary{composeWeb("shop", 7)}, specs, atSecond(1))
	if len(b.entries) != 1 || entry.Address != proxyAddress(3) {
		t.Errorf("there are %d entries, and the service has %s", len(b.entries), entry.Address)
	}
}

func TestAddressesOfRemovedProjectsAreBounded(t *testing.T) {
	b, entry := bookWithWeb(t)
	const projects = maxReleasedAddresses + 10
	for i := range projects {
		b.noteCompose([]container.Summary{composeWeb(strconv.Itoa(i), 5)}, nil, atSecond(int64(i)))
	}
	const inUse = 2
	if len(b.entries) != maxReleasedAddresses+inUse || b.entries[0] != entry || b.entries[1].Project != "9" {
		t.Errorf("there are %d entries, starting with %v and %v", len(b.entries), b.entries[0], b.entries[1])
	}
}
