package decode

import (
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// addressKey matches the labels and annotations by which load balancers choose an address or a network.
var addressKey = regexp.MustCompile(`(?i)ips$|[-/]ip(v4|v6)?$|ipam|address|pool|subnet|scheme|internal|private|` +
	`balancer-type`)

// balancerKey matches the labels and annotations of load balancers. Some controllers copy those of a Gateway itself
// to its Service.
var balancerKey = regexp.MustCompile(`(?i)load-?balancer|ipam|metallb|kube-vip`)

// internalClass matches the classes of clouds' internal load balancers.
var internalClass = regexp.MustCompile(`(^|-)r?ilb(-|$)|vpc-lattice|waypoint|east-?west`)

// privateEntry matches KEY=VALUE of a balancerKey that asks for a private load balancer, or for an address from the
// pool of another one. It is narrower than addressKey, because most public Services have some of those keys.
var privateEntry = regexp.MustCompile(`(?i)=(internal|private|intranet)$|(internal[^=]*|private|public-network)=|` +
	`^(metallb|kube-vip|[^=]*cilium)[^=]*(ips|address-pool)=`)

// markPrivate returns v with its kind's public annotation set to "false", if it is a Gateway or a LoadBalancer that
// seems to be meant for other addresses than those of the nodes.
func (d *Decoder) markPrivate(kind object.Kind, v *yamltree.Value) *yamltree.Value {
	meta := v.Get("metadata")
	if meta == nil || meta.Type != yamltree.Object {
		return v
	}
	var key, effect string
	var whyPrivate func(*yamltree.Value) (field, why string)
	switch {
	case kind.Kind == "Gateway":
		key, whyPrivate = gateway.PublicAnnotation, whyPrivateGateway
		effect = gateway.NotServed
	case kind.Kind == "Service" && yamltree.StringOf(v.Get("spec").Get("type")) == "LoadBalancer":
		key, whyPrivate = traffic.PublicServiceAnnotation, whyPrivateService
		effect = traffic.NotPublished + "; an address pool still gives it an address, see spec.loadBalancerIP"
		if ranges := v.Get("spec").Get("loadBalancerSourceRanges"); ranges != nil && len(ranges.Items) > 0 {
			effect = "it gets no automatic node ports, to which spec.loadBalancerSourceRanges would not apply"
		}
	default:
		return v
	}
	field, why := whyPrivate(v)
	public := meta.Get("annotations").Get(key)
	if public != nil {
		field, why = "metadata.annotations", "this "+kind.Kind+" is not public"
	}
	if why == "" || yamltree.StringOf(public) == "true" {
		if kind.Kind == "Gateway" && v.Get("spec").Get("infrastructure") != nil {
			const text = "has no effect: routers listen on all addresses of the nodes"
			d.noteAt(v, "spec.infrastructure", Note{Message: text})
		}
		return v
	}
	d.noteAt(v, field, Note{Message: why + ": " + effect, IsNotPublic: true})
	if public != nil {
		return v
	}
	return v.WithMetadata("annotations", key, "false")
}

// whyPrivateService is like whyPrivateGateway for a LoadBalancer. Its name says nothing: a VPN server must be public.
func whyPrivateService(v *yamltree.Value) (field, why string) {
	class := yamltree.StringOf(v.Get("spec").Get("loadBalancerClass"))
	if traffic.IngressController(class, nil) == "" || internalClass.MatchString(class) {
		return "spec.loadBalancerClass", "this class is for internal Services"
	}
	annotations := v.Get("metadata").Get("annotations")
	if annotations == nil || class == traffic.BalancerOnNodes {
		return "", ""
	}
	for i, key := range annotations.Keys {
		value := annotations.Items[i].Text
		if value != "false" && balancerKey.MatchString(key.Name) && privateEntry.MatchString(key.Name+"="+value) {
			return "metadata.annotations[" + key.Name + "]", "this Service asks for an address of its own"
		}
	}
	return "", ""
}

// whyPrivateGateway says why a Gateway seems to be internal, and which field causes that. Both are "" if it does not.
func whyPrivateGateway(v *yamltree.Value) (field, why string) {
	for _, field := range []string{"metadata.name", "spec.gatewayClassName"} {
		name, _, _ := v.Lookup(field)
		if traffic.IngressController(yamltree.StringOf(name), nil) == "" { // the rule for the names of Ingress classes
			return field, "the name suggests an internal Gateway"
		}
	}
	if internalClass.MatchString(yamltree.StringOf(v.Get("spec").Get("gatewayClassName"))) {
		return "spec.gatewayClassName", "this class is for internal Gateways"
	}
	for _, section := range []string{"annotations", "labels"} {
		if choosesAddress(v.Get("spec").Get("infrastructure").Get(section), addressKey) {
			return "spec.infrastructure." + section, "this Gateway asks for an address of its own"
		}
		if choosesAddress(v.Get("metadata").Get(section), balancerKey) {
			return "metadata." + section, "this Gateway asks for an address of its own"
		}
	}
	if v.Get("spec").Get("infrastructure").Get("parametersRef") != nil {
		return "spec.infrastructure.parametersRef", "the parameters are not read, and may make this Gateway internal"
	}
	return "", ""
}

// choosesAddress reports whether labels or annotations ask for a ClusterIP, or have an addressKey among keys.
func choosesAddress(entries *yamltree.Value, keys *regexp.Regexp) bool {
	if entries == nil {
		return false
	}
	for i, key := range entries.Keys {
		isClusterIP := strings.HasSuffix(key.Name, "/service-type") && entries.Items[i].Text == "ClusterIP"
		if isClusterIP || keys.MatchString(key.Name) && addressKey.MatchString(key.Name) {
			return true
		}
	}
	return false
}

func (d *Decoder) noteAt(v *yamltree.Value, field string, remark Note) {
	_, remark.Pos, _ = v.Lookup(field)
	remark.Field = field
	d.notes = append(d.notes, remark)
}
