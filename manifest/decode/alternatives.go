package decode

import (
	"strings"
	"sync"
)

// kindAlternatives returns advice for unsupported kinds that many repositories use: what to use in their place, or why
// they are not needed.
var kindAlternatives = sync.OnceValue(func() map[string]string {
	advice := make(map[string]string)
	for _, line := range strings.Split(strings.TrimSpace(kindAlternativesText), "\n") {
		kinds, text, _ := strings.Cut(line, ": ")
		for _, kind := range strings.Fields(kinds) {
			advice[kind] = text
		}
	}
	return advice
})

const kindAlternativesText = `
VolumeSnapshot VolumeSnapshotClass: use spec.backups in mainstay.yaml
VolumeAttributesClass: use a StorageClass with the parameters
TCPRoute TLSRoute UDPRoute: use a Service of type LoadBalancer
ListenerSet XListenerSet: add its listeners to the Gateway
BackendTLSPolicy: set appProtocol: https in the port of the Service; the certificate is not checked
MutatingAdmissionPolicy MutatingAdmissionPolicyBinding: objects are stored as declared, so use a Kustomize patch
APIService: nothing would call it, so remove it
ServiceMonitor PodMonitor PrometheusRule: remove it, or add its CustomResourceDefinition if a program here reads it
Kustomization: name its file kustomization.yaml, or remove it if it belongs to Flux
HelmChart HelmRelease: commit the output of helm template
Application ApplicationSet AppProject: Mainstay follows the repository itself, so remove it
`
