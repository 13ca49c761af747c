package object

import (
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The cluster's own DNS Service. If the DNS server on a Pod's own node does not respond, this Service routes the
// queries to another node.
const (
	DNSServiceNamespace = metav1.NamespaceSystem
	DNSService          = "kube-dns"
)

// The objects with which routers serve the web UI and the Git host's webhook under their host names.
const (
	UINamespace = metav1.NamespaceSystem
	UIService   = "mainstay-ui"     // built in; its endpoints are the servers
	UISecret    = "mainstay-ui-tls" // the certificate, from Git or from the ACME CA

	WebhookSecret = "mainstay-webhook-tls" // the certificate of the webhook's host, unless that is the web UI's
)

// DNSServiceAddress returns the DNS Service's cluster IP: the tenth address of the Service CIDR, as is usual in
// Kubernetes.
func DNSServiceAddress(serviceCIDR netip.Prefix) netip.Addr {
	const offset = 10
	address := serviceCIDR.Masked().Addr()
	for range offset {
		address = address.Next()
	}
	return address
}

// BuiltInNamespaces lists the namespaces that exist even if no repository declares them.
func BuiltInNamespaces() []string { return []string{metav1.NamespaceDefault, metav1.NamespaceSystem} }

// IsBuiltInNamespace reports whether a namespace exists even if no repository declares it.
func IsBuiltInNamespace(name string) bool { return slices.Contains(BuiltInNamespaces(), name) }

func isBuiltInNamespace(obj Object) bool { return IsBuiltInNamespace(obj.GetName()) }
