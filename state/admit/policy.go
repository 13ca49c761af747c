package admit

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// systemCritical is the priority of system-cluster-critical, twice the highest that a repository may give a class.
const systemCritical = 2_000_000_000

// SystemClasses returns the PriorityClasses that every cluster has.
func SystemClasses() []*schedulingv1.PriorityClass {
	class := func(name string, value int32, description string) *schedulingv1.PriorityClass {
		return &schedulingv1.PriorityClass{
			ObjectMeta:       metav1.ObjectMeta{Name: name},
			Value:            value,
			Description:      description,
			PreemptionPolicy: ptr.To(corev1.PreemptLowerPriority),
		}
	}
	return []*schedulingv1.PriorityClass{
		class("system-cluster-critical", systemCritical, "For Pods that the cluster needs, on any node."),
		class("system-node-critical", systemCritical+1000, "For Pods that their node needs."),
	}
}

// Policy holds the accounts, classes and LimitRanges that apply to new Pods. The zero value has only the SystemClasses.
type Policy struct {
	Accounts bool // Pods get an account: see HasAccounts

	accounts   map[state.Key]*corev1.ServiceAccount
	priorities map[string]*schedulingv1.PriorityClass
	fallback   *schedulingv1.PriorityClass // the global default; nil if there is none
	runtimes   map[string]*nodev1.RuntimeClass
	ranges     map[string][]*corev1.LimitRange // by namespace, ordered by name
}

// Add adds a ServiceAccount, a class or a LimitRange. It ignores objects of other kinds.
func (p *Policy) Add(obj object.Object) {
	switch o := obj.(type) {
	case *schedulingv1.PriorityClass:
		put(&p.priorities, o.Name, o)
		if o.GlobalDefault && p.fallback == nil {
			p.fallback = o
		}
	case *corev1.ServiceAccount:
		put(&p.accounts, state.KeyOf(o), o)
	case *nodev1.RuntimeClass:
		put(&p.runtimes, o.Name, o)
	case *corev1.LimitRange:
		ranges := p.ranges[o.Namespace]
		i, _ := slices.BinarySearchFunc(ranges, o.Name, func(l *corev1.LimitRange, name string) int {
			return strings.Compare(l.Name, name)
		})
		put(&p.ranges, o.Namespace, slices.Insert(ranges, i, o))
	}
}

// put sets a key of a map that may be nil.
func put[M ~map[K]V, K comparable, V any](m *M, key K, value V) {
	if *m == nil {
		*m = M{}
	}
	(*m)[key] = value
}

// policyFor returns the part of the store's policy that applies to a Pod.
func policyFor(r state.Reader, pod *corev1.Pod) *Policy {
	p := &Policy{}
	p.addAccountOf(r, pod)
	if name := pod.Spec.PriorityClassName; name == "" {
		for class := range state.List[*schedulingv1.PriorityClass](r, "") {
			if class.GlobalDefault {
				p.Add(class)
			}
		}
	} else if class, ok := state.Get[*schedulingv1.PriorityClass](r, state.Key{Name: name}); ok {
		p.Add(class)
	}
	if name := pod.Spec.RuntimeClassName; name != nil {
		if class, ok := state.Get[*nodev1.RuntimeClass](r, state.Key{Name: *name}); ok {
			p.Add(class)
		}
	}
	for limits := range state.List[*corev1.LimitRange](r, pod.Namespace) {
		p.Add(limits)
	}
	return p
}

// Admit is like Pod, for a policy that is not in a store.
func (p *Policy) Admit(pod *corev1.Pod) { p.offer(pod).missingIn(pod).addTo(pod) }

// offer returns everything that the policy has for a Pod, including what the Pod sets itself.
func (p *Policy) offer(pod *corev1.Pod) additions {
	a := additions{Rank: p.rank(&pod.Spec), Account: p.account(pod)}
	if name := ptr.Deref(pod.Spec.RuntimeClassName, ""); name != "" {
		p.offerRuntime(&a, name)
	}
	if ranges := p.ranges[pod.Namespace]; len(ranges) > 0 {
		defaults := defaultsOf(ranges)
		for _, c := range containers(&pod.Spec) {
			put(&a.Resources, c.Name, defaults)
		}
	}
	return a
}

// priorityClass returns the class with a name, or the global default for "". It is nil if there is none.
func (p *Policy) priorityClass(name string) *schedulingv1.PriorityClass {
	if name == "" {
		return p.fallback
	}
	if class := p.priorities[name]; class != nil {
		return class
	}
	for _, class := range SystemClasses() {
		if class.Name == name {
			return class
		}
	}
	return nil
}

func (p *Policy) rank(spec *corev1.PodSpec) Rank {
	class := p.priorityClass(spec.PriorityClassName)
	if class == nil {
		return Rank{}
	}
	return Rank{
		PriorityClassName: class.Name,
		Priority:          ptr.To(class.Value),
		PreemptionPolicy:  ptr.To(ptr.Deref(class.PreemptionPolicy, corev1.PreemptLowerPriority)),
	}
}

// undeclaredHandler starts the handler of a Pod whose RuntimeClass is gone, which only an outdated template can name.
// No valid handler has a dot, so no node takes the Pod. It must not run without the isolation that it asked for.
const undeclaredHandler = "undeclared."

func (p *Policy) offerRuntime(a *additions, name string) {
	class := p.runtimes[name]
	if class == nil {
		class = &nodev1.RuntimeClass{Handler: undeclaredHandler + name}
	}
	a.Handler = class.Handler
	if class.Overhead != nil {
		a.Overhead = class.Overhead.PodFixed
	}
	if class.Scheduling != nil {
		a.NodeSelector = maps.Clone(class.Scheduling.NodeSelector)
		a.Tolerations = class.Scheduling.Tolerations
	}
	put(&a.NodeSelector, object.RuntimeLabel(class.Handler), "true")
}

// defaultsOf returns the default requests and limits of containers. If several ranges have one, the first wins.
func defaultsOf(ranges []*corev1.LimitRange) (defaults corev1.ResourceRequirements) {
	for _, l := range slices.Backward(ranges) {
		for _, item := range l.Spec.Limits {
			if item.Type == corev1.LimitTypeContainer {
				defaults.Requests = with(defaults.Requests, item.DefaultRequest)
				defaults.Limits = with(defaults.Limits, item.Default)
			}
		}
	}
	return defaults
}
