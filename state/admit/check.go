package admit

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
)

// maxPerNamespace is how many ResourceQuotas, and how many LimitRanges, a namespace may have. Each is compared with
// everything in its namespace, so without a bound the time could grow with the square of a repository's size.
const maxPerNamespace = 100

// Declared is an object of a repository.
type Declared struct {
	Object object.Object // with defaults; never modified
	Path   string
	Line   int
	Stated Stated
}

// Stated holds the priority and the preemptionPolicy in a manifest's Pod spec, or "". The object does not have them,
// because only a class decides them. A manifest may repeat what the class says.
type Stated struct{ Priority, PreemptionPolicy string }

// Finding is a problem with a field of a declared object.
type Finding struct {
	Index   int // of the object
	Field   string
	Message string
}

// Matters reports whether Check has anything to do in a repository that declares the object.
func Matters(obj object.Object) bool {
	switch obj.(type) {
	case *schedulingv1.PriorityClass, *nodev1.RuntimeClass, *corev1.LimitRange, *corev1.ResourceQuota:
		return true
	}
	spec, _ := object.PodSpec(obj)
	return spec != nil && namesClasses(spec)
}

func namesClasses(spec *corev1.PodSpec) bool {
	return spec.PriorityClassName != "" || spec.RuntimeClassName != nil || len(spec.Overhead) > 0
}

// Check returns all problems with classes, LimitRanges and ResourceQuotas that can be known without a cluster. Overruns
// finds the others.
func Check(all []Declared) []Finding {
	c := &checker{repository: index(all)}
	c.checkPolicies()
	if c.crowded {
		return c.found
	}
	for i := range all {
		c.checkPods(i)
		c.checkClaims(i)
	}
	for _, o := range c.overruns(Live{}) {
		c.found = append(c.found, o.Finding)
	}
	return c.found
}

// repository is what a repository declares, indexed.
type repository struct {
	all      []Declared
	policy   Policy
	position map[object.Object]int // of classes, LimitRanges and ResourceQuotas in all
	quotas   map[string][]*corev1.ResourceQuota
}

// index finds the classes, LimitRanges and ResourceQuotas of a repository.
func index(all []Declared) *repository {
	r := &repository{all: all}
	for i, d := range all {
		switch o := d.Object.(type) {
		case *corev1.ResourceQuota:
			put(&r.quotas, o.Namespace, append(r.quotas[o.Namespace], o))
		case *schedulingv1.PriorityClass, *nodev1.RuntimeClass, *corev1.LimitRange:
			r.policy.Add(o)
		default:
			continue
		}
		put(&r.position, d.Object, i)
	}
	return r
}

// cite returns the kind, name and place of a class, a LimitRange or a ResourceQuota.
func (r *repository) cite(obj object.Object) string {
	name := object.KindOf(obj).Kind + " " + object.Shorten(obj.GetName())
	i, declared := r.position[obj]
	if !declared {
		return name
	}
	return fmt.Sprintf("%s (%s:%d)", name, r.all[i].Path, r.all[i].Line)
}

// podOf returns a Pod like those that an object will create, after admission.
func (r *repository) podOf(obj object.Object, spec *corev1.PodSpec) *corev1.Pod {
	pod := &corev1.Pod{Spec: *spec}
	pod.Spec.InitContainers, pod.Spec.Containers = slices.Clone(spec.InitContainers), slices.Clone(spec.Containers)
	pod.Namespace = obj.GetNamespace()
	for _, c := range containers(&pod.Spec) { // a missing request is the container's own limit, not the default
		c.Resources.Requests = with(c.Resources.Limits, c.Resources.Requests)
	}
	r.policy.offer(pod).missingIn(pod).fill(&pod.Spec)
	return pod
}

// checker collects the findings in a repository.
type checker struct {
	*repository
	found   []Finding
	lowest  *schedulingv1.PriorityClass // nil unless a class is below the priority of Pods without one
	crowded bool                        // a namespace exceeds maxPerNamespace
}

func (c *checker) add(i int, field, format string, args ...any) {
	c.found = append(c.found, Finding{Index: i, Field: field, Message: fmt.Sprintf(format, args...)})
}

// checkPolicies checks the classes, LimitRanges and ResourceQuotas themselves.
func (c *checker) checkPolicies() {
	for i, d := range c.all {
		switch o := d.Object.(type) {
		case *schedulingv1.PriorityClass:
			if o.GlobalDefault && o != c.policy.fallback {
				const text = "%s is the default already, and there can be only one: remove globalDefault from one"
				c.add(i, "globalDefault", text, c.cite(c.policy.fallback))
			}
			if o.Value < 0 && c.lowest == nil {
				c.lowest = o
			}
		case *corev1.LimitRange:
			checkCrowding(c, o, c.policy.ranges[o.Namespace])
			c.checkLimitRange(i, o)
		case *corev1.ResourceQuota:
			checkCrowding(c, o, c.quotas[o.Namespace])
			c.checkQuota(i, o)
		}
	}
}

// checkCrowding reports obj if it is the first of its namespace's list to exceed maxPerNamespace.
func checkCrowding[T object.Object](c *checker, obj object.Object, list []T) {
	if len(list) > maxPerNamespace && object.Object(list[maxPerNamespace]) == obj {
		const text = "a namespace may have at most %d of this kind: merge some of them"
		c.add(c.position[obj], "", text, maxPerNamespace)
		c.crowded = true
	}
}

// checkPods checks the Pods that an object will create.
func (c *checker) checkPods(i int) {
	obj := c.all[i].Object
	spec, at := object.PodSpec(obj)
	if spec == nil {
		return
	}
	c.checkPriority(i, at, spec)
	c.checkRuntime(i, at, spec)
	ranges, quotas := c.policy.ranges[obj.GetNamespace()], c.quotas[obj.GetNamespace()]
	if len(ranges)+len(quotas) == 0 {
		return
	}
	pod := c.podOf(obj, spec)
	c.checkDefaults(i, at, spec)
	for _, l := range ranges {
		c.checkBounds(i, at, pod, l)
	}
	c.checkRequired(i, at, pod, quotas)
}

func (c *checker) checkPriority(i int, at string, spec *corev1.PodSpec) {
	stated := c.all[i].Stated
	class := c.policy.priorityClass(spec.PriorityClassName)
	if class == nil && spec.PriorityClassName != "" {
		c.undeclared(i, at+".priorityClassName", "PriorityClass", spec.PriorityClassName)
		return
	}
	if class == nil {
		if stated.Priority != "" && stated.Priority != "0" {
			c.add(i, at+".priority", "only a PriorityClass gives a priority: remove it, and set priorityClassName")
		}
		if stated.PreemptionPolicy == string(corev1.PreemptNever) && c.lowest != nil {
			const text = "a Pod without a class may preempt the Pods of %s: " +
				"remove it, and name a PriorityClass that has this policy"
			c.add(i, at+".preemptionPolicy", text, c.cite(c.lowest))
		}
		return
	}
	rank := c.policy.rank(spec)
	const text = "differs from %v, which %s gives its Pods: remove it"
	if stated.Priority != "" && stated.Priority != strconv.Itoa(int(class.Value)) {
		c.add(i, at+".priority", text, class.Value, c.cite(class))
	}
	if stated.PreemptionPolicy != "" && stated.PreemptionPolicy != string(*rank.PreemptionPolicy) {
		c.add(i, at+".preemptionPolicy", text, *rank.PreemptionPolicy, c.cite(class))
	}
}

func (c *checker) undeclared(i int, field, kind, name string) {
	c.add(i, field, "%s %s is not declared in the repository: add it, or remove this field", kind, object.Shorten(name))
}

func (c *checker) checkRuntime(i int, at string, spec *corev1.PodSpec) {
	var offered additions
	if name := ptr.Deref(spec.RuntimeClassName, ""); name != "" {
		if c.policy.runtimes[name] == nil {
			c.undeclared(i, at+".runtimeClassName", "RuntimeClass", name)
			return
		}
		c.policy.offerRuntime(&offered, name)
	}
	if len(spec.Overhead) > 0 && !apiequality.Semantic.DeepEqual(spec.Overhead, offered.Overhead) {
		c.add(i, at+".overhead", "may only repeat the overhead of the Pod's RuntimeClass: remove it")
	}
	for _, key := range slices.Sorted(maps.Keys(offered.NodeSelector)) {
		if own, set := spec.NodeSelector[key]; set && own != offered.NodeSelector[key] {
			const text = "%s selects nodes on which this label is %q: remove it, or use another class"
			class := c.policy.runtimes[*spec.RuntimeClassName]
			c.add(i, at+".nodeSelector["+key+"]", text, c.cite(class), offered.NodeSelector[key])
		}
	}
}
