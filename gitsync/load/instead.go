package load

import (
	"strings"
	"sync"
)

// instead returns advice for unsupported kinds that many repositories use: what to use in their place, or why they are
// not needed.
var instead = sync.OnceValue(func() map[string]string {
	advice := make(map[string]string)
	for _, line := range strings.Split(strings.TrimSpace(insteadText), "\n") {
		kinds, text, _ := strings.Cut(line, ": ")
		for _, kind := range strings.Fields(kinds) {
			advice[kind] = text
		}
	}
	return advice
})

const insteadText = `
VolumeSnapshot VolumeSnapshotClass: back up from a Pod that mounts the volume, or on the node
VolumeAttributesClass: use a StorageClass with the parameters
TCPRoute TLSRoute UDPRoute: use a Service of type LoadBalancer
ListenerSet XListenerSet: add its listeners to the Gateway
BackendTLSPolicy: set appProtocol: https in the port of the Service; the certificate is not checked
VerticalPodAutoscaler: set resources in each container
Endpoints: use an EndpointSlice (discovery.k8s.io/v1)
APIService: nothing would call it, so remove it
ServiceMonitor PodMonitor PrometheusRule: remove it, or add its CustomResourceDefinition if a program here reads it
SealedSecret ExternalSecret: nothing here would make a Secret of it; write the Secret itself
Kustomization: name its file kustomization.yaml, or remove it if it is one of Flux
HelmChart HelmRelease: commit what helm template prints
Application ApplicationSet AppProject: Mainstay follows the repository itself, so remove it
`
