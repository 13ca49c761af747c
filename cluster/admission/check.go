package admission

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

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// maxPerNamespace is how many ResourceQuotas, and how many LimitRanges, a namespace may have. Each is compared with
// everything in its namespace, so without a bound the time could grow with the square of a repository's size.
const maxPerNamespace = 100

// Declared is an object of a repository.
type Declared struct {
	Object object.Object // the defaulted object; never modified
	Path   string
	Line   int
	Stated StatedPriority
}

// StatedPriority holds the priority and the preemptionPolicy in a manifest's Pod spec, or "". Declared.Object does not
// have these fields, because only a PriorityClass sets them. A manifest may repeat the class's values.
type StatedPriority struct{ Priority, PreemptionPolicy string }

// Problem says what is wrong with a field of a declared object.
type Problem struct {
	Index   int // index of the object in the list that was checked
	Field   string
	Message string
}

// NeedsCheck reports whether a repository that declares obj must be passed to Check.
func NeedsCheck(obj object.Object) bool {
	switch obj.(type) {
	case *schedulingv1.PriorityClass, *nodev1.RuntimeClass, *corev1.LimitRange, *corev1.ResourceQuota:
		return true
	}
	spec, _ := object.PodSpec(obj)
	return spec != nil && usesClasses(spec)
}

func usesClasses(spec *corev1.PodSpec) bool {
	return spec.PriorityClassName != "" || spec.RuntimeClassName != nil || len(spec.Overhead) > 0
}

// Check returns all problems with classes, LimitRanges and ResourceQuotas that can be known without a cluster.
// ExceededQuotas finds the others.
func Check(all []Declared) []Problem {
	c := &checker{repository: indexRepository(all)}
	c.checkPolicies()
	if c.tooManyPolicies {
		return c.findings
	}
	for i := range all {
		c.checkPods(i)
		c.checkClaims(i)
	}
	for _, o := range c.exceededQuotas(LiveState{}) {
		c.findings = append(c.findings, o.Problem)
	}
	return c.findings
}

// repository is what a repository declares, indexed.
type repository struct {
	all      []Declared
	policy   Policy
	position map[object.Object]int // index in all of each class, LimitRange and ResourceQuota
	quotas   map[string][]*corev1.ResourceQuota
}

// indexRepository finds the classes, LimitRanges and ResourceQuotas of a repository.
func indexRepository(all []Declared) *repository {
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

// describe returns the kind, name and source location of a class, a LimitRange or a ResourceQuota.
func (r *repository) describe(obj object.Object) string {
	name := object.KindOf(obj).Kind + " " + display.Shorten(obj.GetName())
	i, declared := r.position[obj]
	if !declared {
		return name
	}
	return fmt.Sprintf("%s (%s:%d)", name, r.all[i].Path, r.all[i].Line)
}

// admittedPod returns a sample of the Pods that an object will create, with admission applied.
func (r *repository) admittedPod(obj object.Object, spec *corev1.PodSpec) *corev1.Pod {
	pod := &corev1.Pod{Spec: *spec}
	pod.Spec.InitContainers, pod.Spec.Containers = slices.Clone(spec.InitContainers), slices.Clone(spec.Containers)
	pod.Namespace = obj.GetNamespace()
	for c := range podspec.Containers(&pod.Spec) { // a missing request defaults to the container's own limit first
		c.Resources.Requests = with(c.Resources.Limits, c.Resources.Requests)
	}
	r.policy.additionsFor(pod).unsetIn(pod).fill(&pod.Spec)
	return pod
}

// checker collects the problems in a repository.
type checker struct {
	*repository
	findings        []Problem
	negativeClass   *schedulingv1.PriorityClass // the first class with a negative value, or nil
	tooManyPolicies bool                        // a namespace exceeds maxPerNamespace
	counter         *demandCounter              // built on first use: see runsNoPods
}

func (c *checker) add(i int, field, format string, args ...any) {
	c.findings = append(c.findings, Problem{Index: i, Field: field, Message: fmt.Sprintf(format, args...)})
}

// checkPolicies checks the classes, LimitRanges and ResourceQuotas themselves.
func (c *checker) checkPolicies() {
	for i, d := range c.all {
		switch o := d.Object.(type) {
		case *schedulingv1.PriorityClass:
			if o.GlobalDefault && o != c.policy.defaultPriority {
				const text = "%s is already the default, and there can be only one: " +
					"remove globalDefault from one of them"
				c.add(i, "globalDefault", text, c.describe(c.policy.defaultPriority))
			}
			if o.Value < 0 && c.negativeClass == nil {
				c.negativeClass = o
			}
		case *corev1.LimitRange:
			checkCountPerNamespace(c, o, c.policy.limitRanges[o.Namespace])
			c.checkLimitRange(i, o)
		case *corev1.ResourceQuota:
			checkCountPerNamespace(c, o, c.quotas[o.Namespace])
			c.checkQuota(i, o)
		}
	}
}

// checkCountPerNamespace reports obj if it is the first object in list beyond maxPerNamespace.
func checkCountPerNamespace[T object.Object](c *checker, obj object.Object, list []T) {
	if len(list) > maxPerNamespace && object.Object(list[maxPerNamespace]) == obj {
		const text = "a namespace may have at most %d objects of this kind: merge some of them"
		c.add(c.position[obj], "", text, maxPerNamespace)
		c.tooManyPolicies = true
	}
}

// checkPods checks the Pods that an object will create.
func (c *checker) checkPods(i int) {
	obj := c.all[i].Object
	spec, specPath := object.PodSpec(obj)
	if spec == nil {
		return
	}
	c.checkPriority(i, specPath, spec)
	c.checkRuntime(i, specPath, spec)
	ranges, quotas := c.policy.limitRanges[obj.GetNamespace()], c.quotas[obj.GetNamespace()]
	if len(ranges)+len(quotas) == 0 || c.runsNoPods(obj) {
		return
	}
	pod := c.admittedPod(obj, spec)
	c.checkDefaults(i, specPath, spec)
	for _, l := range ranges {
		c.checkBounds(i, specPath, pod, l)
	}
	c.checkRequired(i, specPath, pod, quotas)
}

// runsNoPods reports whether a workload has no replicas or is suspended, so that only another commit can give it Pods.
func (c *checker) runsNoPods(obj object.Object) bool {
	if c.counter == nil {
		c.counter = &demandCounter{repository: c.repository}
		c.counter.findAutoscalersAndDefaultClass()
	}
	id := workloadID{object.KindOf(obj).Kind, obj.GetNamespace(), obj.GetName()}
	if _, autoscaled := c.counter.maxReplicas[id]; autoscaled || id.kind == "DaemonSet" {
		return false
	}
	n, _ := c.counter.replicas(obj, nil)
	return n == 0
}

func (c *checker) checkPriority(i int, specPath string, spec *corev1.PodSpec) {
	stated := c.all[i].Stated
	class := c.policy.priorityClass(spec.PriorityClassName)
	if class == nil && spec.PriorityClassName != "" {
		c.addUndeclared(i, specPath+".priorityClassName", "PriorityClass", spec.PriorityClassName)
		return
	}
	if class == nil {
		if stated.Priority != "" && stated.Priority != "0" {
			c.add(i, specPath+".priority", "can only be set by a PriorityClass: remove it, and set priorityClassName")
		}
		if stated.PreemptionPolicy == string(corev1.PreemptNever) && c.negativeClass != nil {
			const text = "a Pod without a PriorityClass may preempt the Pods of %s: " +
				"remove this field, and use a PriorityClass with this preemptionPolicy"
			c.add(i, specPath+".preemptionPolicy", text, c.describe(c.negativeClass))
		}
		return
	}
	fields := c.policy.priorityFields(spec)
	const text = "differs from %v, the value set by %s: remove this field"
	if stated.Priority != "" && stated.Priority != strconv.Itoa(int(class.Value)) {
		c.add(i, specPath+".priority", text, class.Value, c.describe(class))
	}
	if stated.PreemptionPolicy != "" && stated.PreemptionPolicy != string(*fields.PreemptionPolicy) {
		c.add(i, specPath+".preemptionPolicy", text, *fields.PreemptionPolicy, c.describe(class))
	}
}

func (c *checker) addUndeclared(i int, field, kind, name string) {
	c.add(i, field, "%s %s is not declared in the repository: add it, or remove this field", kind,
		display.Shorten(name))
}

func (c *checker) checkRuntime(i int, specPath string, spec *corev1.PodSpec) {
	var fromClass additions
	if name := ptr.Deref(spec.RuntimeClassName, ""); name != "" {
		if c.policy.runtimes[name] == nil {
			c.addUndeclared(i, specPath+".runtimeClassName", "RuntimeClass", name)
			return
		}
		c.policy.addRuntimeClass(&fromClass, name)
	}
	if len(spec.Overhead) > 0 && !apiequality.Semantic.DeepEqual(spec.Overhead, fromClass.Overhead) {
		c.add(i, specPath+".overhead", "must match the overhead of the Pod's RuntimeClass: remove this field")
	}
	for _, key := range slices.Sorted(maps.Keys(fromClass.NodeSelector)) {
		if value, set := spec.NodeSelector[key]; set && value != fromClass.NodeSelector[key] {
			const text = "%s selects nodes on which this label is %q: remove the label, or use another class"
			class := c.policy.runtimes[*spec.RuntimeClassName]
			c.add(i, specPath+".nodeSelector["+key+"]", text, c.describe(class), fromClass.NodeSelector[key])
		}
	}
}
