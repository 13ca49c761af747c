package docker

import (
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// FuzzResolvConf checks that a resolv.conf keeps its settings when it is written again, and that a Pod's stays within
// the limits of resolvers.
func FuzzResolvConf(f *testing.F) {
	f.Add("# generated\nnameserver 192.0.2.53\nsearch example.com. .\noptions ndots:2 edns0 ndots:1\n")
	f.Fuzz(func(t *testing.T, text string) {
		host := parseResolvConf(text)
		again := parseResolvConf(host.String())
		if !slices.Equal(again.nameservers, host.nameservers) || !slices.Equal(again.options, host.options) {
			t.Errorf("%q becomes %q", host, again)
		}
		pod := podResolvConf(&corev1.Pod{}, []netip.Addr{netip.MustParseAddr("192.0.2.1")}, host)
		if len(pod.searches) > maxSearches || len(strings.Join(pod.searches, " ")) > maxSearchChars {
			t.Errorf("the Pod searches %q", pod.searches)
		}
	})
}

// FuzzPasswd checks that an image's /etc/passwd yields a valid ID, and only for a user that it names.
func FuzzPasswd(f *testing.F) {
	f.Add("root:x:0:0:root:/root:/bin/sh\nnode:x:1000:1000::/home/node:/bin/sh\n", "node")
	etc := f.TempDir()
	f.Fuzz(func(t *testing.T, text, user string) {
		if err := os.WriteFile(filepath.Join(etc, "passwd"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		id := lookUpUser(etc, user)
		if id < -1 || id > math.MaxInt32 || id >= 0 && !strings.Contains("\n"+text, "\n"+user+":") {
			t.Errorf("the ID is %d", id)
		}
	})
}
