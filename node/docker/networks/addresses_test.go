package networks

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
)

var webOnProxy = ambassador.Key{Namespace: "shop", Service: "web", Network: "proxy"}

func atSecond(n int64) time.Time { return time.Unix(1_900_000_000+n, 0) }

func proxyAddress(n byte) netip.Addr { return netip.AddrFrom4([4]byte{172, 20, 0, n}) }

func neighborAt(name string, address byte, started int64) endpoint {
	e := endpoint{id: name, name: name, started: atSecond(started)}
	e.address = netip.PrefixFrom(proxyAddress(address), 24)
	return e
}

func proxyWith(endpoints ...endpoint) *dockerNetwork {
	return &dockerNetwork{subnet: netip.MustParsePrefix("172.20.0.0/24"), endpoints: endpoints}
}

// bookWithWeb returns a book in which the container "ambassador" has the address 3.
func bookWithWeb(t *testing.T) (*addressBook, *addressEntry) {
	b := loadAddressBook(filepath.Join(t.TempDir(), addressBookFile), "c", slog.New(slog.DiscardHandler))
	entry := b.open(webOnProxy, "shop", []string{"store", "web"})
	b.record(entry, proxyWith(), new(neighborAt("ambassador", 3, 0)), atSecond(0))
	return b, entry
}

func TestAddressOutlivesTheAgentAndTheServicesName(t *testing.T) {
	b, _ := bookWithWeb(t)
	b.save()
	b = loadAddressBook(b.path, b.cluster, b.log)
	on := proxyWith(neighborAt("nginx", 9, 1))
	if got := b.choose(b.open(webOnProxy, "shop", []string{"store"}), on); got != proxyAddress(3) {
		t.Errorf("the next agent chooses %s", got)
	}
	for second := range int64(2) {
		b.release(&syncInputs{networks: map[string]*dockerNetwork{"proxy": on}}, atSecond(5+second))
	}
	renamed := ambassador.Key{Namespace: "shop", Service: "site", Network: "proxy"}
	if got := b.choose(b.open(renamed, "shop", []string{"site", "store"}), on); got != proxyAddress(3) {
		t.Errorf("the renamed service gets %s", got)
	}
}

func TestNewServiceAvoidsTheAddressOfAnother(t *testing.T) {
	b, _ := bookWithWeb(t)
	blog := b.open(ambassador.Key{Namespace: "blog", Service: "web", Network: "proxy"}, "blog", []string{"web"})
	if got := b.choose(blog, proxyWith(neighborAt("nginx", 2, 1))); got != proxyAddress(4) {
		t.Errorf("it gets %s", got)
	}
}

// The ambassador stops at second 10, and starts with another address at second 20.
func TestRestartedAmbassadorReturnsOrWarns(t *testing.T) {
	for name, tc := range map[string]struct {
		neighbors []endpoint
		want      string
	}{
		"the proxy has kept running": {[]endpoint{neighborAt("nginx", 9, 1)}, "returns"},
		"the address is taken":       {[]endpoint{neighborAt("nginx", 9, 1), neighborAt("app", 3, 15)}, "warns"},
		"another knows the new one":  {[]endpoint{neighborAt("nginx", 9, 1), neighborAt("app", 8, 25)}, "warns"},
		"a reboot":                   {[]endpoint{neighborAt("nginx", 9, 25), neighborAt("app", 8, 15)}, ""},
	} {
		b, entry := bookWithWeb(t)
		current := neighborAt("ambassador", 2, 20)
		current.finished = atSecond(10)
		on, got := proxyWith(tc.neighbors...), ""
		if b.shouldReturn(entry, on, &current, atSecond(30)) {
			got = "returns"
		} else {
			b.record(entry, on, &current, atSecond(30))
		}
		if b.staleWarning(entry, on, nil) != "" {
			got = "warns"
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestWarningAboutAnOldAddressLastsWhileItMayBeTrue(t *testing.T) {
	nginx, app := neighborAt("nginx", 9, 1), neighborAt("app", 8, 1)
	nginx.servesWeb = true
	for name, tc := range map[string]struct {
		now    *dockerNetwork
		client byte
		want   string // the containers in the warning
	}{
		"nothing has happened":      {proxyWith(nginx, app), 0, "app, nginx"},
		"one has restarted":         {proxyWith(nginx, neighborAt("app", 8, 20)), 0, "nginx"},
		"a new container connects":  {proxyWith(nginx, neighborAt("curl", 7, 20)), 7, "nginx"},
		"not the proxy connects":    {proxyWith(nginx, app), 8, "app, nginx"},
		"there is no proxy":         {proxyWith(app, neighborAt("db", 7, 1)), 8, ""},
		"all have restarted":        {proxyWith(neighborAt("nginx", 9, 20)), 0, ""},
		"a reloaded one connects":   {proxyWith(nginx, app), 9, ""},
		"a restarted one connects":  {proxyWith(neighborAt("nginx", 6, 20), app), 6, ""},
		"the network has been lost": {nil, 0, ""},
	} {
		b, entry := bookWithWeb(t)
		b.record(entry, proxyWith(nginx, app), new(neighborAt("successor", 2, 10)), atSecond(10))
		got := b.staleWarning(entry, tc.now, []netip.Addr{proxyAddress(tc.client)})
		if (got == "") != (tc.want == "") || got != "" && !strings.Contains(got, "but "+tc.want+" may") {
			t.Errorf("%s: got %q, want a warning about %q", name, got, tc.want)
		}
	}
}
