package admit

import (
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/object"
)

func namesIn(list corev1.ResourceList) []corev1.ResourceName { return slices.Sorted(maps.Keys(list)) }

// checkLimitRange refuses the parts of a LimitRange that would have no effect.
func (c *checker) checkLimitRange(i int, l *corev1.LimitRange) {
	for n, item := range l.Spec.Limits {
		if item.Type != corev1.LimitTypePersistentVolumeClaim {
			continue
		}
		for _, part := range []struct {
			field     string
			list      corev1.ResourceList
			forClaims bool
		}{
			{"min", item.Min, true},
			{"max", item.Max, true},
			{"default", item.Default, false},
			{"defaultRequest", item.DefaultRequest, false},
			{"maxLimitRequestRatio", item.MaxLimitRequestRatio, false},
		} {
			for _, name := range namesIn(part.list) {
				if !part.forClaims || name != corev1.ResourceStorage {
					field := fmt.Sprintf("spec.limits[%d].%s[%s]", n, part.field, name)
					c.add(i, field, "has no effect on claims, which have only a min and a max of storage: remove it")
				}
			}
		}
	}
}

// checkDefaults reports containers that request more than the default limit that they get.
func (c *checker) checkDefaults(i int, at string, spec *corev1.PodSpec) {
	namespace := c.all[i].Object.GetNamespace()
	defaults := defaultsOf(c.policy.ranges[namespace])
	for where, container := range containers(spec) {
		for _, name := range namesIn(without(defaults.Limits, container.Resources.Limits)) {
			request, set := container.Resources.Requests[name]
			if !set {
				request = defaults.Requests[name] // it may come from another LimitRange than the limit
			}
			if limit := defaults.Limits[name]; request.Cmp(limit) > 0 {
				const text = "%s is more than the default limit of %s from %s: set a limit here, or request less"
				field := fmt.Sprintf("%s.%s.resources.requests[%s]", at, where, name)
				c.add(i, field, text, &request, &limit, c.cite(c.defaultLimitFrom(namespace, name)))
			}
		}
	}
}

// defaultLimitFrom returns the LimitRange that gives containers their default limit of a resource. There must be one.
func (c *checker) defaultLimitFrom(namespace string, name corev1.ResourceName) *corev1.LimitRange {
	ranges := c.policy.ranges[namespace]
	return ranges[slices.IndexFunc(ranges, func(l *corev1.LimitRange) bool {
		_, has := defaultsOf([]*corev1.LimitRange{l}).Limits[name]
		return has
	})]
}

// checkBounds checks an admitted Pod and its containers against a LimitRange.
func (c *checker) checkBounds(i int, at string, pod *corev1.Pod, l *corev1.LimitRange) {
	for _, item := range l.Spec.Limits {
		switch item.Type {
		case corev1.LimitTypeContainer:
			for where, container := range containers(&pod.Spec) {
				for _, b := range breaches(&item, container.Resources) {
					c.addBreach(i, fmt.Sprintf("%s.%s.resources.%s", at, where, b.field), b, l)
				}
			}
		case corev1.LimitTypePod:
			options := resourcehelper.PodResourcesOptions{ExcludeOverhead: true}
			total := corev1.ResourceRequirements{
				Requests: resourcehelper.PodRequests(pod, options),
				Limits:   resourcehelper.PodLimits(pod, options),
			}
			for _, b := range breaches(&item, total) {
				c.addBreach(i, at+".containers", b, l)
			}
		}
	}
}

// checkClaims checks an object's claims against the LimitRanges of its namespace.
func (c *checker) checkClaims(i int) {
	obj := c.all[i].Object
	ranges := c.policy.ranges[obj.GetNamespace()]
	if len(ranges) == 0 {
		return
	}
	for _, claim := range claimsOf(obj) {
		size := claim.Spec.Resources.Requests
		for _, l := range ranges {
			for _, item := range l.Spec.Limits {
				if item.Type != corev1.LimitTypePersistentVolumeClaim {
					continue
				}
				for _, b := range claimBreaches(&item, size[corev1.ResourceStorage]) {
					c.addBreach(i, claim.field+".resources."+b.field, b, l)
				}
			}
		}
	}
}

func (c *checker) addBreach(i int, field string, b breach, l *corev1.LimitRange) {
	c.add(i, field, "%s, but %s %s: change one of the two", b.fact, c.cite(l), b.rule)
}

// claimAt is a claim, or a template for claims, with the field of its spec.
type claimAt struct {
	*corev1.PersistentVolumeClaim
	field string
}

// claimsOf returns the claims that an object is or creates: itself, a StatefulSet's templates, and ephemeral volumes.
func claimsOf(obj object.Object) (claims []claimAt) {
	switch o := obj.(type) {
	case *corev1.PersistentVolumeClaim:
		return []claimAt{{o, "spec"}}
	case *appsv1.StatefulSet:
		for i := range o.Spec.VolumeClaimTemplates {
			field := fmt.Sprintf("spec.volumeClaimTemplates[%d].spec", i)
			claims = append(claims, claimAt{&o.Spec.VolumeClaimTemplates[i], field})
		}
	}
	return append(claims, ephemeralClaims(obj)...)
}

// ephemeralClaims returns the claims that each Pod of an object gets for its ephemeral volumes.
func ephemeralClaims(obj object.Object) (claims []claimAt) {
	spec, at := object.PodSpec(obj)
	if spec == nil {
		return nil
	}
	for i := range spec.Volumes {
		if source := spec.Volumes[i].Ephemeral; source != nil && source.VolumeClaimTemplate != nil {
			template := source.VolumeClaimTemplate
			claim := &corev1.PersistentVolumeClaim{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
			field := fmt.Sprintf("%s.volumes[%d].ephemeral.volumeClaimTemplate.spec", at, i)
			claims = append(claims, claimAt{claim, field})
		}
	}
	return claims
}

// breach is a broken rule of a LimitRange.
type breach struct {
	field string // below resources, such as limits[cpu]
	fact  string // such as "the cpu limit is 4"
	rule  string // such as "allows at most 2 per Container"
}

// amount is a request or a limit, which may be missing.
type amount struct {
	list string // "request" or "limit"
	name corev1.ResourceName
	size resource.Quantity
	set  bool
}

func amountsOf(r corev1.ResourceRequirements, name corev1.ResourceName) (request, limit amount) {
	request, limit = amount{list: "request", name: name}, amount{list: "limit", name: name}
	request.size, request.set = r.Requests[name]
	limit.size, limit.set = r.Limits[name]
	return request, limit
}

// breaks returns the breach of a rule by this amount. rule has a verb for the bound.
func (a amount) breaks(rule string, bound resource.Quantity, per corev1.LimitType) breach {
	fact := fmt.Sprintf("there is no %s %s", a.name, a.list)
	if a.set {
		fact = fmt.Sprintf("the %s %s is %s", a.name, a.list, &a.size)
	}
	return breach{
		field: fmt.Sprintf("%ss[%s]", a.list, a.name),
		fact:  fact,
		rule:  fmt.Sprintf(rule, &bound) + " per " + string(per),
	}
}

const (
	minRule   = "requires at least %s"
	maxRule   = "allows at most %s"
	ratioRule = "allows a limit of at most %s times the request"
)

// breaches returns the rules of item that the resources of a container or a Pod break.
func breaches(item *corev1.LimitRangeItem, r corev1.ResourceRequirements) (all []breach) {
	for _, name := range namesIn(item.Min) {
		switch request, limit := amountsOf(r, name); {
		case !request.set || request.size.Cmp(item.Min[name]) < 0:
			all = append(all, request.breaks(minRule, item.Min[name], item.Type))
		case limit.set && limit.size.Cmp(item.Min[name]) < 0:
			all = append(all, limit.breaks(minRule, item.Min[name], item.Type))
		}
	}
	for _, name := range namesIn(item.Max) {
		switch request, limit := amountsOf(r, name); {
		case !limit.set || limit.size.Cmp(item.Max[name]) > 0:
			all = append(all, limit.breaks(maxRule, item.Max[name], item.Type))
		case request.size.Cmp(item.Max[name]) > 0:
			all = append(all, request.breaks(maxRule, item.Max[name], item.Type))
		}
	}
	for _, name := range namesIn(item.MaxLimitRequestRatio) {
		ratio := item.MaxLimitRequestRatio[name]
		switch request, limit := amountsOf(r, name); {
		case request.size.IsZero():
			all = append(all, request.breaks(ratioRule, ratio, item.Type))
		case limit.size.IsZero():
			all = append(all, limit.breaks(ratioRule, ratio, item.Type))
		case exceedsRatio(limit.size, request.size, ratio):
			b := limit.breaks(ratioRule, ratio, item.Type)
			b.fact += " with a request of " + request.size.String()
			all = append(all, b)
		}
	}
	return all
}

// exceedsRatio reports whether limit is more than ratio times request. It calculates in decimals, without rounding.
func exceedsRatio(limit, request, ratio resource.Quantity) bool {
	most := request.DeepCopy()
	product := most.AsDec()
	return limit.AsDec().Cmp(product.Mul(product, ratio.AsDec())) > 0
}

// claimBreaches returns the rules of item that a claim of the given size breaks.
func claimBreaches(item *corev1.LimitRangeItem, size resource.Quantity) (all []breach) {
	request := amount{
		list: "request",
		name: corev1.ResourceStorage,
		size: size,
		set:  true,
	}
	if least, ok := item.Min[corev1.ResourceStorage]; ok && size.Cmp(least) < 0 {
		all = append(all, request.breaks(minRule, least, item.Type))
	}
	if most, ok := item.Max[corev1.ResourceStorage]; ok && size.Cmp(most) > 0 {
		all = append(all, request.breaks(maxRule, most, item.Type))
	}
	return all
}
