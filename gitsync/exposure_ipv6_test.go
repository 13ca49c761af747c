package gitsync_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
)

const (
	ipv6Settings = `apiVersion: mainstay.dev/v1alpha1
kind: Cluster
metadata: {name: home}
spec: {network: {ipv6: %t}}
`
	podWithHostPorts = `apiVersion: v1
kind: Pod
metadata: {name: dns}
spec:
  containers:
  - name: app
    image: app:1
    ports:
    - {containerPort: 53, hostPort: 53, protocol: UDP}
    - {containerPort: 54, hostPort: 54, hostIP: %q}
`
)

func TestP17TurningIPv6OnListsWhatItExposes(t *testing.T) {
	const pod = "Pod default/dns: 53/UDP"
	r := newRepo(t)
	r.write("mainstay.yaml", fmt.Sprintf(ipv6Settings, false))
	r.write("dns.yaml", fmt.Sprintf(podWithHostPorts, "127.0.0.1"))
	c := follow(t, storeHoldingDeletions(t), gitsync.Config{Repo: r.dir})
	exposedBy := func(ipv6 bool) (exposed []string) {
		r.write("mainstay.yaml", fmt.Sprintf(ipv6Settings, ipv6))
		commit := r.commit("next")
		for _, note := range revision(c.awaitActive(commit), commit).Notes() {
			if text, ok := strings.CutPrefix(note.Message, "will accept IPv6 clients at "); ok {
				ports, _, _ := strings.Cut(text, ":")
				exposed = append(exposed, note.Object+": "+ports)
			}
		}
		slices.Sort(exposed)
		return exposed
	}
	for _, tc := range []struct{ annotations, spec, want string }{
		{"", "", "80/TCP, 81/TCP, 30081/TCP, its automatic node ports"},
		{gkeInternal, "", "30081/TCP"},
		{gkeInternal, "loadBalancerSourceRanges: [10.0.0.0/8]", "30081/TCP"},
		{gkeInternal, "loadBalancerSourceRanges: ['fd00::/8']", "80/TCP, 81/TCP, 30081/TCP"},
	} {
		r.write("web.yaml", fmt.Sprintf(balancerManifest, tc.annotations, tc.spec))
		if got := exposedBy(false); got != nil {
			t.Errorf("without IPv6: %q", got)
		}
		if got := exposedBy(true); !slices.Equal(got, []string{pod, "Service default/web: " + tc.want}) {
			t.Errorf("%+v: %q", tc, got)
		}
	}
	r.put("unrelated", "1")
	if got := exposedBy(true); got != nil {
		t.Errorf("a later commit: %q", got)
	}
}
