package admission

import (
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

func sortedResourceNames(list corev1.ResourceList) []corev1.ResourceName {
	return slices.Sorted(maps.Keys(list))
}

// checkLimitRange rejects the parts of a LimitRange that would have no effect.
func (c *checker) checkLimitRange(i int, l *corev1.LimitRange) {
	for n, item := range l.Spec.Limits {
		if item.Type != corev1.LimitTypePersistentVolumeClaim {
			continue
		}
		for _, part := range []struct {
			field           string
			list            corev1.ResourceList
			appliesToClaims bool
		}{
			{"min", item.Min, true},
			{"max", item.Max, true},
			{"default", item.Default, false},
			{"defaultRequest", item.DefaultRequest, false},
			{"maxLimitRequestRatio", item.MaxLimitRequestRatio, false},
		} {
			for _, name := range sortedResourceNames(part.list) {
				if !part.appliesToClaims || name != corev1.ResourceStorage {
					field := fmt.Sprintf("spec.limits[%d].%s[%s]", n, part.field, name)
					c.add(i, field, "has no effect on claims, which support only min and max storage: remove it")
				}
			}
		}
	}
}

// checkDefaults reports containers that request more than the default limit that they get.
func (c *checker) checkDefaults(i int, specPath string, spec *corev1.PodSpec) {
	namespace := c.all[i].Object.GetNamespace()
	defaults := defaultsOf(c.policy.limitRanges[namespace])
	for path, container := range containerFields(specPath, spec) {
		for _, name := range sortedResourceNames(without(defaults.Limits, container.Resources.Limits)) {
			request, set := container.Resources.Requests[name]
			if !set {
				request = defaults.Requests[name] // it may come from a different LimitRange than the limit does
			}
			if limit := defaults.Limits[name]; request.Cmp(limit) > 0 {
				const text = "%s is more than the default limit of %s from %s: set a limit here, or request less"
				field := fmt.Sprintf("%s.resources.requests[%s]", path, name)
				c.add(i, field, text, &request, &limit, c.describe(c.defaultLimitFrom(namespace, name)))
			}
		}
	}
}

// defaultLimitFrom returns the LimitRange that gives containers their default limit of a resource. There must be one.
func (c *checker) defaultLimitFrom(namespace string, name corev1.ResourceName) *corev1.LimitRange {
	ranges := c.policy.limitRanges[namespace]
	return ranges[slices.IndexFunc(ranges, func(l *corev1.LimitRange) bool {
		_, has := defaultsOf([]*corev1.LimitRange{l}).Limits[name]
		return has
	})]
}

// checkBounds checks an admitted Pod and its containers against a LimitRange.
func (c *checker) checkBounds(i int, specPath string, pod *corev1.Pod, l *corev1.LimitRange) {
	for _, item := range l.Spec.Limits {
		switch item.Type {
		case corev1.LimitTypeContainer:
			for path, container := range containerFields(specPath, &pod.Spec) {
				for _, v := range violations(&item, container.Resources) {
					c.addViolation(i, path+".resources."+v.field, v, l)
				}
			}
		case corev1.LimitTypePod:
			for _, v := range violations(&item, totalResources(pod)) {
				c.addViolation(i, specPath+".containers", v, l)
			}
		}
	}
}

// checkClaims checks an object's claims against the LimitRanges of its namespace.
func (c *checker) checkClaims(i int) {
	obj := c.all[i].Object
	ranges := c.policy.limitRanges[obj.GetNamespace()]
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
				for _, v := range claimViolations(&item, size[corev1.ResourceStorage]) {
					c.addViolation(i, claim.field+".resources."+v.field, v, l)
				}
			}
		}
	}
}

func (c *checker) addViolation(i int, field string, v violation, l *corev1.LimitRange) {
	code, detail := wording.LimitViolation, any(wording.MemoryLimit)
	switch {
	case v.per == corev1.LimitTypePersistentVolumeClaim:
		code, detail = wording.SizeViolation, &v.size
	case v.list == "request":
		code, detail = wording.RequestViolation, v.name
	case v.name == corev1.ResourceCPU:
		detail = wording.CPULimit
	}
	c.add(i, field, "%s", wording.For(c.all[i].Object).Text(code, v.fact, c.describe(l), v.rule, v.per, detail))
}

// claimField is a claim, or a template for claims, with the field path of its spec.
type claimField struct {
	*corev1.PersistentVolumeClaim
	field string
}

// claimsOf returns the claims that an object is or creates: itself, a StatefulSet's templates, and ephemeral volumes.
func claimsOf(obj object.Object) (claims []claimField) {
	switch o := obj.(type) {
	case *corev1.PersistentVolumeClaim:
		return []claimField{{o, "spec"}}
	case *appsv1.StatefulSet:
		for i := range o.Spec.VolumeClaimTemplates {
			field := fmt.Sprintf("spec.volumeClaimTemplates[%d].spec", i)
			claims = append(claims, claimField{&o.Spec.VolumeClaimTemplates[i], field})
		}
	}
	return append(claims, ephemeralClaims(obj)...)
}

// ephemeralClaims returns the claims that each Pod of an object gets for its ephemeral volumes.
func ephemeralClaims(obj object.Object) (claims []claimField) {
	spec, specPath := object.PodSpec(obj)
	if spec == nil {
		return nil
	}
	for i := range spec.Volumes {
		if source := spec.Volumes[i].Ephemeral; source != nil && source.VolumeClaimTemplate != nil {
			template := source.VolumeClaimTemplate
			claim := &corev1.PersistentVolumeClaim{ObjectMeta: template.ObjectMeta, Spec: template.Spec}
			field := fmt.Sprintf("%s.volumes[%d].ephemeral.volumeClaimTemplate.spec", specPath, i)
			claims = append(claims, claimField{claim, field})
		}
	}
	return claims
}

// violation is a violated rule of a LimitRange.
type violation struct {
	amount
	field string // field path relative to resources, such as limits[cpu]
	fact  string // such as "the cpu limit is 4"
	rule  string // such as "allows at most 2"
	per   corev1.LimitType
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

// violates returns the violation of a rule by this amount. rule is a format string that takes the bound.
func (a amount) violates(rule string, bound resource.Quantity, per corev1.LimitType) violation {
	fact := fmt.Sprintf("there is no %s %s", a.name, a.list)
	if a.set {
		fact = fmt.Sprintf("the %s %s is %s", a.name, a.list, &a.size)
	}
	return violation{
		amount: a,
		field:  fmt.Sprintf("%ss[%s]", a.list, a.name),
		fact:   fact,
		rule:   fmt.Sprintf(rule, &bound),
		per:    per,
	}
}

const (
	minRule   = "requires at least %s"
	maxRule   = "allows at most %s"
	ratioRule = "allows a limit of at most %s times the request"
)

// violations returns the rules of item that the resources of a container or a Pod break.
func violations(item *corev1.LimitRangeItem, r corev1.ResourceRequirements) (all []violation) {
	for _, name := range sortedResourceNames(item.Min) {
		switch request, limit := amountsOf(r, name); {
		case !request.set || request.size.Cmp(item.Min[name]) < 0:
			all = append(all, request.violates(minRule, item.Min[name], item.Type))
		case limit.set && limit.size.Cmp(item.Min[name]) < 0:
			all = append(all, limit.violates(minRule, item.Min[name], item.Type))
		}
	}
	for _, name := range sortedResourceNames(item.Max) {
		switch request, limit := amountsOf(r, name); {
		case !limit.set || limit.size.Cmp(item.Max[name]) > 0:
			all = append(all, limit.violates(maxRule, item.Max[name], item.Type))
		case request.size.Cmp(item.Max[name]) > 0:
			all = append(all, request.violates(maxRule, item.Max[name], item.Type))
		}
	}
	for _, name := range sortedResourceNames(item.MaxLimitRequestRatio) {
		ratio := item.MaxLimitRequestRatio[name]
		switch request, limit := amountsOf(r, name); {
		case request.size.IsZero():
			all = append(all, request.violates(ratioRule, ratio, item.Type))
		case limit.size.IsZero():
			all = append(all, limit.violates(ratioRule, ratio, item.Type))
		case exceedsRatio(limit.size, request.size, ratio):
			v := limit.violates(ratioRule, ratio, item.Type)
			v.fact += " with a request of " + request.size.String()
			all = append(all, v)
		}
	}
	return all
}

// exceedsRatio reports whether limit is more than ratio times request. It calculates in decimals, without rounding.
func exceedsRatio(limit, request, ratio resource.Quantity) bool {
	scaled := request.DeepCopy()
	product := scaled.AsDec()
	return limit.AsDec().Cmp(product.Mul(product, ratio.AsDec())) > 0
}

// claimViolations returns the rules of item that a claim of the given size breaks.
func claimViolations(item *corev1.LimitRangeItem, size resource.Quantity) (all []violation) {
	request := amount{
		list: "request",
		name: corev1.ResourceStorage,
		size: size,
		set:  true,
	}
	if minimum, ok := item.Min[corev1.ResourceStorage]; ok && size.Cmp(minimum) < 0 {
		all = append(all, request.violates(minRule, minimum, item.Type))
	}
	if maximum, ok := item.Max[corev1.ResourceStorage]; ok && size.Cmp(maximum) > 0 {
		all = append(all, request.violates(maxRule, maximum, item.Type))
	}
	return all
}
