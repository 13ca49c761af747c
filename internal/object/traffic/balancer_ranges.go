package traffic

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// BalancerRanges returns the address ranges configured for Services of type LoadBalancer. If there are none, every node
// serves the Services' ports instead. c is nil while there is no Cluster.
func BalancerRanges(c *object.Cluster) (ranges []AddressRange, err error) {
	if c == nil || c.Spec.LoadBalancer == nil {
		return nil, nil
	}
	for _, text := range c.Spec.LoadBalancer.Addresses {
		r, why := parseRange(text)
		if why != "" {
			return nil, fmt.Errorf("%q in the Cluster's loadBalancer.addresses %s: fix mainstay.yaml", text, why)
		}
		ranges = append(ranges, r)
	}
	return ranges, nil
}

// parseRange parses an address, a first-last range, or a CIDR. why is the reason if text is invalid.
func parseRange(text string) (r AddressRange, why string) {
	const want = "must be an IPv4 address, a range such as 192.0.2.10-192.0.2.20, or a CIDR such as 192.0.2.16/28"
	first, last, isRange := strings.Cut(text, "-")
	if prefix, err := netip.ParsePrefix(text); err == nil && prefix.Addr().Is4() {
		if prefix.Masked() != prefix {
			return r, "must not have host bits set: use " + prefix.Masked().String()
		}
		return AddressRange{First: prefix.Addr(), Last: lastAddress(prefix)}, ""
	}
	if !isRange {
		last = first
	}
	var errFirst, errLast error
	r.First, errFirst = netip.ParseAddr(strings.TrimSpace(first))
	r.Last, errLast = netip.ParseAddr(strings.TrimSpace(last))
	switch {
	case errFirst != nil || errLast != nil || !r.First.Is4() || !r.Last.Is4():
		return r, want
	case r.Last.Less(r.First):
		return r, "must start with the lower address"
	}
	return r, ""
}

func lastAddress(prefix netip.Prefix) netip.Addr {
	first := prefix.Addr().As4()
	hosts := uint32(1)<<(32-prefix.Bits()) - 1 // for a /0, the shift gives 0 and the subtraction wraps to all ones
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, binary.BigEndian.Uint32(first[:])|hosts)))
}

// ValidateBalancer checks the addresses that BalancerRanges reads.
func ValidateBalancer(at *field.Path, c *object.Cluster, clusterCIDRs ...netip.Prefix) (errs field.ErrorList) {
	if c.Spec.LoadBalancer == nil {
		return nil
	}
	for i, text := range c.Spec.LoadBalancer.Addresses {
		r, why := parseRange(text)
		if why == "" && (!r.First.IsGlobalUnicast() || !r.Last.IsGlobalUnicast()) {
			why = "must contain only unicast addresses, not loopback or link-local ones"
		}
		for _, cidr := range clusterCIDRs {
			overlaps := cidr.IsValid() && r.First.Compare(lastAddress(cidr)) <= 0 && cidr.Addr().Compare(r.Last) <= 0
			if why == "" && overlaps {
				why = "must not overlap the cluster's Pod or Service CIDR " + cidr.String()
			}
		}
		if why != "" {
			errs = append(errs, field.Invalid(at.Index(i), text, why))
		}
	}
	return errs
}
