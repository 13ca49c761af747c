package columns

//lint:file-ignore SA1019 Endpoints are deprecated, but repositories still declare them

import (
	"net"
	"strconv"

	corev1 "k8s.io/api/core/v1"
)

func endpointsRow(r *row, e *corev1.Endpoints) {
	var all []string
	for _, subset := range e.Subsets {
		all = append(all, readyAddresses(subset)...)
	}
	cell := ""
	switch {
	case len(e.Subsets) == 0:
		cell = "<none>"
	case len(all) > 0:
		cell = firstItems(all)
	}
	r.name()
	r.text("Endpoints", "The first few ready addresses, with their ports.", cell)
	r.age()
}

func readyAddresses(subset corev1.EndpointSubset) (all []string) {
	if len(subset.Ports) == 0 {
		for _, address := range subset.Addresses {
			all = append(all, address.IP)
		}
	}
	for _, port := range subset.Ports {
		for _, address := range subset.Addresses {
			all = append(all, net.JoinHostPort(address.IP, strconv.Itoa(int(port.Port))))
		}
	}
	return all
}
