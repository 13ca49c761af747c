// Package dockerjoin says what a Compose service asks of Docker's networks, and how its Pods report that their node has
// applied it. Servers and agents share it, so that they can compare. Start at Join and Digest.
package dockerjoin

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
)

const (
	// Condition of a Compose service's Pod has the Digest of the joins that its node has applied, or Failed. Agents of
	// earlier releases do not report it.
	Condition corev1.PodConditionType = "mainstay.dev/NetworksApplied"
	// Failed replaces the digest while a join fails. dockeropts.NetworkNotJoined then says why.
	Failed = "failed"
	// noJoins is the Digest of a service that joins no network.
	noJoins = "none"
	// AddressChanged is the reason of dockeropts.NetworkNotJoined if the Pod has joined, but other containers may still
	// use an address that its service has lost.
	AddressChanged = "AddressChanged"
)

// Record is the message of Condition.
var Record = &record.Condition[string]{Type: string(Condition), Format: record.Format[string]{
	Syntax: "DIGEST|none|failed",
	Print:  func(applied string) string { return applied },
	Parse: func(text string) (string, error) {
		if text == noJoins || text == Failed {
			return text, nil
		}
		_, err := hex.DecodeString(text)
		return text, err
	},
}}

// Applied returns the Record of a Pod, or "".
func Applied(pod *corev1.Pod) string {
	return Record.OrZero(podstatus.PodCondition(pod, Condition).Message)
}

// HasFailed reports whether the node of a Pod cannot apply one of its joins.
func HasFailed(pod *corev1.Pod) bool { return Applied(pod) == Failed }

// Join is what a service asks of one network.
type Join struct {
	Names  []string   // sorted
	Static netip.Addr // zero if the engine chooses the address
}

// Owner returns the Compose service whose Pods get the names in a Service, or "".
func Owner(svc *corev1.Service) string {
	if !dockeropts.HasServiceNames(svc) || retention.IsRetained(svc) {
		return ""
	}
	return svc.Spec.Selector[object.ComposeServiceLabel]
}

// Add adds one of the Services that share the Pods.
func (j *Join) Add(svc *corev1.Service, on dockeropts.NetworkNames, settings dockeropts.ExternalNetwork) {
	j.Names = append(j.Names, on.Names...)
	if on.Numbered != "" {
		j.Names = append(j.Names, on.Numbered+"1")
	}
	slices.Sort(j.Names)
	j.Names = slices.Compact(j.Names)
	if address, ok := settings.Addresses[svc.Name]; ok {
		j.Static = address
	}
}

// Declared returns the joins in a namespace, by Owner and network.
func Declared(namespace *corev1.Namespace, services []*corev1.Service) map[string]map[string]Join {
	all := map[string]map[string]Join{}
	external, _ := dockeropts.ExternalNetworksRecord.Get(namespace) // validated, like the names
	for _, svc := range services {
		owner := Owner(svc)
		if owner == "" {
			continue
		}
		if all[owner] == nil {
			all[owner] = map[string]Join{}
		}
		names, _ := dockeropts.ServiceNamesOf(svc)
		for _, on := range names.Networks {
			if settings, isExternal := external[on.Network]; isExternal {
				join := all[owner][on.Network]
				join.Add(svc, on, settings)
				all[owner][on.Network] = join
			}
		}
	}
	return all
}

// Digest identifies the joins of a service, given by network. It must stay the same in all releases.
func Digest(joins map[string]Join) string {
	if len(joins) == 0 {
		return noJoins
	}
	hash := sha256.New()
	for _, network := range slices.Sorted(maps.Keys(joins)) {
		static, _ := joins[network].Static.MarshalText() // it never fails
		fmt.Fprintf(hash, "%q %q %s\n", network, joins[network].Names, static)
	}
	return fmt.Sprintf("%x", hash.Sum(nil)[:8])
}
