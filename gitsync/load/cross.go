package load

import (
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// checkAll finds problems between the objects of a tree, except for missing ones: checkMissing does that.
func checkAll(all []located) *cross {
	c := &cross{byIdentity: make(map[identity]located, len(all))}
	if len(all) > maxObjects {
		first := all[maxObjects]
		c.add(first.problem(first.at, "", "the tree declares more than %d objects", maxObjects))
	}
	for _, d := range all {
		c.duplicate(d)
		c.clusterPlace(d)
	}
	c.claims(all)
	return c
}

// checkMissing reports references to undeclared objects. It skips objects that may be declared in the parts of the tree
// that could not be read.
func (c *cross) checkMissing(all []located, missed *unread) {
	if missed.all {
		return
	}
	for _, d := range all {
		c.namespace(d, missed)
		c.references(d, missed)
		c.storage(d, missed)
		c.roles(d, missed)
		c.account(d, missed)
	}
	c.classTargets(missed)
	c.order(all, missed)
	c.ingresses(all, missed)
	c.gateways(all, missed)
	c.autoscalers(all, missed)
	c.admission(all, missed)
}

// cross collects the problems between the objects of a tree.
type cross struct {
	compared   map[[2]*build]bool // see rivals
	byIdentity map[identity]located
	cluster    *located
	problems   []object.Problem
}

func (c *cross) add(p object.Problem) { c.problems = append(c.problems, p) }

func (c *cross) duplicate(d located) {
	id := d.id
	if id.name == "" {
		return // validation reports this
	}
	first, taken := c.byIdentity[id]
	switch {
	case !taken:
		c.byIdentity[id] = d
	case !c.rivals(first, d): // otherwise rivals has reported it
		c.add(d.problem(d.at, "", "is declared already at %s", first.place()))
	}
}

// clusterPlace checks that there is at most one Cluster, and that it is in clusterFile, where people look for it.
func (c *cross) clusterPlace(d located) {
	if !d.Kind.Singleton {
		return
	}
	if d.file != clusterFile {
		c.add(d.problem(d.at, "", "a Cluster may only stand in %s at the root of --path", clusterFile))
		return
	}
	if c.cluster == nil {
		first := d
		c.cluster = &first
	} else if c.cluster.id != d.id {
		c.add(d.problem(d.at, "", "is a second Cluster; the first is declared at %s", c.cluster.place()))
	}
}

func (c *cross) namespace(d located, missed *unread) {
	name := d.id.namespace
	if !d.Kind.Namespaced || object.IsOwnNamespace(name) {
		return
	}
	if _, ok := c.byIdentity[identity{kind: "Namespace", name: name}]; !ok && !missed.mayDeclare("Namespace", name) {
		const text = "namespace %q is not declared in the repository: add a Namespace of this name"
		c.add(d.problem(d.facts.namespace, "metadata.namespace", text, object.Shorten(name)))
	}
}

func (c *cross) references(d located, missed *unread) {
	for _, ref := range d.facts.refs {
		id := identity{kind: ref.kind, namespace: d.id.namespace, name: ref.name}
		target, ok := c.byIdentity[id]
		switch {
		case !ok && (ref.item || ref.isRootCA() || missed.mayDeclare(ref.kind, ref.name)):
		case ref.pull:
			if why := unfitToPull(target, ok); why != "" {
				c.add(d.problem(ref.at, ref.field, "Secret %s %s", id.shown(), why))
			}
		case !ok:
			const text = "%s %s is not declared in the repository: add it, or set optional: true"
			c.add(d.problem(ref.at, ref.field, text, ref.kind, id.shown()))
		case ref.key != "" && !hasKey(target.Object, ref):
			const text = "%s %s (%s) has no such key in its data"
			c.add(d.problem(ref.at, ref.field, text, ref.kind, id.shown(), target.place()))
		}
	}
}

// unfitToPull returns why a Secret cannot be used to pull images, or "" if it can.
func unfitToPull(target located, declared bool) string {
	if !declared {
		return "is not declared in the repository: " +
			"add it, or drop it here and log the nodes themselves in to the registry (docker login)"
	}
	secret, ok := target.Object.(*corev1.Secret)
	if !ok || secret.Type == corev1.SecretTypeDockerConfigJson || secret.Type == corev1.SecretTypeDockercfg {
		return ""
	}
	const text = "(%s) is of a type by which no image is pulled: " +
		"it has to be %s, as `kubectl create secret docker-registry` makes it"
	return fmt.Sprintf(text, target.place(), corev1.SecretTypeDockerConfigJson)
}

func hasKey(obj object.Object, ref reference) bool {
	key := ref.key
	switch o := obj.(type) {
	case *corev1.ConfigMap:
		_, ok := o.Data[key]
		_, binary := o.BinaryData[key]
		return ok || binary && ref.mounted
	case *corev1.Secret:
		_, ok := o.Data[key]
		return ok
	}
	return false
}

// claims reports Services that request the same node port or address, or an address that they cannot have.
func (c *cross) claims(all []located) {
	services, pods := ranges(all)
	taken := make(map[string]located)
	for _, d := range all {
		for _, claim := range d.facts.claims {
			if first, ok := taken[claim.what]; ok {
				const text = "%s is taken already by %s at %s"
				c.add(d.problem(claim.at, claim.field, text, claim.what, first.title(), first.place()))
				continue
			}
			taken[claim.what] = d
			if claim.asked != "" {
				c.askedAddress(d, claim)
			}
			if ip, err := netip.ParseAddr(claim.outside); err == nil && (services.Contains(ip) || pods.Contains(ip)) {
				const text = "%s is one of the cluster's own addresses (podCIDR %s, serviceCIDR %s): " +
					"name one that leads to a node from outside"
				c.add(d.problem(claim.at, claim.field, text, ip, pods, services))
			}
		}
		if svc, ok := d.Object.(*corev1.Service); ok && services.IsValid() {
			c.clusterIP(d, svc.Spec.ClusterIP, services)
		}
	}
}

// clusterIP validates a Service's explicit cluster IP, if it has one.
func (c *cross) clusterIP(d located, address string, services netip.Prefix) {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return // "", None, or invalid, which validation reports
	}
	at := d.facts.claims[0].at // a Service's clusterIP is its first claim
	if !services.Contains(ip) {
		c.add(d.problem(at, "spec.clusterIP", "%s is not within the cluster's serviceCIDR %s", ip, services))
	}
	switch ip {
	case services.Masked().Addr().Next():
		const text = "%s is the first address of the cluster's serviceCIDR, which leads to its API: name another"
		c.add(d.problem(at, "spec.clusterIP", text, ip))
	case object.NameServiceAddress(services):
		const text = "%s is the tenth address of the cluster's serviceCIDR, at which it answers names: name another"
		c.add(d.problem(at, "spec.clusterIP", text, ip))
	}
}

// ranges returns the cluster's address ranges for Services and for Pods. A range is zero if it is not valid, which
// validation reports.
func ranges(all []located) (services, pods netip.Prefix) {
	spec := object.ClusterSpec{ServiceCIDR: kube.DefaultServiceCIDR, PodCIDR: kube.DefaultPodCIDR}
	for _, d := range all {
		if c, ok := d.Object.(*object.Cluster); ok {
			spec = c.Spec
		}
	}
	services, _ = netip.ParsePrefix(spec.ServiceCIDR)
	pods, _ = netip.ParsePrefix(spec.PodCIDR)
	return services, pods
}
