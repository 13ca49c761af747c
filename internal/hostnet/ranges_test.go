package hostnet

import (
	"net/netip"
	"strings"
	"testing"
)

func TestFreeSettingsReplaceOnlyRangesThatOverlap(t *testing.T) {
	defaults := Ranges{netip.MustParsePrefix("10.244.0.0/16"), netip.MustParsePrefix("10.96.0.0/16")}
	for used, want := range map[string]string{
		"192.168.1.5/24":                         "",
		"10.96.0.53/32":                          "serviceCIDR: 10.245.0.0/16",
		"10.240.0.0/12":                          "podCIDR: 10.187.0.0/16",
		"10.0.0.0/8":                             "podCIDR: 172.16.0.0/17 serviceCIDR: 172.16.128.0/17",
		"10.0.0.0/8 172.16.0.0/12 198.18.0.0/16": "",
	} {
		var h Host
		for text := range strings.FieldsSeq(used) {
			h.Uses = append(h.Uses, Use{Prefix: netip.MustParsePrefix(text)})
		}
		if got := strings.Join(h.FreeSettings(defaults), " "); got != want {
			t.Errorf("beside %s: %q, want %q", used, got, want)
		}
	}
}
