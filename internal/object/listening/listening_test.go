package listening

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

func TestOfDecodesCondition(t *testing.T) {
	now := time.Unix(1000, 0)
	web, admin := netip.MustParseAddrPort("0.0.0.0:80"), netip.MustParseAddrPort("[::1]:9")
	var many []netip.AddrPort
	for port := range uint16(maxSockets + 1) {
		many = append(many, netip.AddrPortFrom(web.Addr(), port))
	}
	for name, tc := range map[string]struct {
		condition corev1.PodCondition
		want      string
	}{
		"sorted, each once": {Condition([]netip.AddrPort{web, admin, web}, now), "[0.0.0.0:80 [::1]:9] true"},
		"none":              {Condition(nil, now), "[] true"},
		"too many":          {Condition(many, now), "[] false"},
		"older agent":       {corev1.PodCondition{}, "[] false"},
		"another format":    {corev1.PodCondition{Type: Type, Status: "True", Message: "0.0.0.0:80 x"}, "[] false"},
	} {
		pod := &corev1.Pod{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{tc.condition}}}
		sockets, since, known := Of(pod)
		got := fmt.Sprint(sockets, known)
		if got != tc.want || known != since.Equal(now) {
			t.Errorf("%s: got %s since %v, want %s", name, got, since, tc.want)
		}
	}
}
