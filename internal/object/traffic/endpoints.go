package traffic

import (
	"strings"

	discoveryv1 "k8s.io/api/discovery/v1"
)

// Annotations by which an EndpointSlice tells nodes more than its conditions can.
const (
	// DownAnnotation is "true" if the Service's last Pod has stopped working, and no other is about to. Routers then
	// hold no requests.
	DownAnnotation = "mainstay.dev/down"
	// StartingAnnotation lists the addresses that cannot take connections yet, separated by spaces. The conditions do
	// not show that: a Pod without a probe is ready at once, and a Compose service publishes all its addresses.
	StartingAnnotation = "mainstay.dev/starting"
	// PausedAnnotation lists the addresses of Pods that their nodes stop on purpose, to move or back up a volume.
	// Routers hold requests as for a Pod that is terminating.
	PausedAnnotation = "mainstay.dev/paused"
	// StandbyAnnotation lists the addresses of Pods that are published as terminating, because they belong to the
	// release of their Compose project that gets no traffic. They reach each other, and not the other release.
	StandbyAnnotation = "mainstay.dev/standby"
)

// StandbyAddresses returns the addresses in a slice's StandbyAnnotation.
func StandbyAddresses(s *discoveryv1.EndpointSlice) []string {
	return strings.Fields(s.Annotations[StandbyAnnotation])
}

// PausedAddresses returns the addresses in a slice's PausedAnnotation.
func PausedAddresses(s *discoveryv1.EndpointSlice) []string {
	return strings.Fields(s.Annotations[PausedAnnotation])
}

// StartingAddresses returns the addresses in a slice's StartingAnnotation.
func StartingAddresses(s *discoveryv1.EndpointSlice) []string {
	return strings.Fields(s.Annotations[StartingAnnotation])
}

// EndpointSliceManager is the value of the managed-by label on the EndpointSlices that a cluster below level 4 creates.
const EndpointSliceManager = "endpointslice.mainstay.dev"
