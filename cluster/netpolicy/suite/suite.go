// Package suite holds Kubernetes' network-policy tests as data: the cluster that each test sets up, and which of its
// Pods must reach each other. Reachability is computed Pod by Pod, following the NetworkPolicy documentation, and
// independently of how Mainstay resolves and enforces policies. Only tests use this package. Start at Cases.
package suite

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"
)

// Range contains the Pods' addresses: x/a has .10, x/b .11, and so on to z/c with .18.
const Range = "10.244.7.0/24"

// Cluster has three Namespaces of three Pods each, and some policies. Each Pod serves TCP and UDP at ports 80 and 81.
type Cluster struct {
	Name       string
	Namespaces []*corev1.Namespace
	Pods       []*corev1.Pod
	Policies   []*networkingv1.NetworkPolicy
}

// Probe is an attempt of one Pod to reach another.
type Probe struct {
	From, To *corev1.Pod
	Protocol corev1.Protocol
	Port     int32
}

func (p Probe) String() string {
	from := p.From.Namespace + "/" + p.From.Name
	to := p.To.Namespace + "/" + p.To.Name
	return fmt.Sprintf("%s to %s %s %d", from, to, p.Protocol, p.Port)
}

// Cases returns a cluster for each test of Kubernetes' suite. Every call returns new objects.
func Cases() []Cluster {
	var all []Cluster
	for _, c := range cases {
		all = append(all, c.cluster())
	}
	return all
}

// Case returns the cluster of Cases with this name. It panics if there is none.
func Case(name string) Cluster {
	for _, c := range cases {
		if c.name == name {
			return c.cluster()
		}
	}
	panic("suite: there is no case " + name)
}

// Probes returns a probe from every Pod to every other Pod, for each protocol and port.
func (c Cluster) Probes() iter.Seq[Probe] {
	return func(yield func(Probe) bool) {
		for _, from := range c.Pods {
			for _, to := range c.Pods {
				for _, protocol := range []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP} {
					for _, port := range []int32{80, 81} {
						if from != to && !yield(Probe{from, to, protocol, port}) {
							return
						}
					}
				}
			}
		}
	}
}

// caseSpec is one entry of cases.
type caseSpec struct {
	name     string
	labels   map[string]string // additional labels, as key=value, by "ns" or "ns/pod"
	swapped  string            // the "ns/pod" in which ports 80 and 81 have swapped names
	policies string            // specs by namespace/name, in YAML
}

func (tc caseSpec) cluster() Cluster {
	c := Cluster{Name: tc.name}
	for i, namespace := range []string{"x", "y", "z"} {
		labels := map[string]string{corev1.LabelMetadataName: namespace, "ns": namespace}
		c.Namespaces = append(c.Namespaces, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
			Name:   namespace,
			Labels: tc.addLabel(namespace, labels),
		}})
		for j, name := range []string{"a", "b", "c"} {
			pod := newPod(namespace, name, fmt.Sprintf("10.244.7.%d", 10+3*i+j))
			pod.Labels = tc.addLabel(namespace+"/"+name, pod.Labels)
			if tc.swapped == namespace+"/"+name {
				swapPorts(pod)
			}
			c.Pods = append(c.Pods, pod)
		}
	}
	specs := map[string]networkingv1.NetworkPolicySpec{}
	if err := yaml.UnmarshalStrict([]byte(tc.policies), &specs); err != nil {
		panic(fmt.Sprintf("suite: policies of %q: %v", tc.name, err))
	}
	for _, key := range slices.Sorted(maps.Keys(specs)) {
		namespace, name, _ := strings.Cut(key, "/")
		c.Policies = append(c.Policies, &networkingv1.NetworkPolicy{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
			Spec:       specs[key],
		})
	}
	return c
}

// addLabel adds the case's additional label for a Namespace or a Pod.
func (tc caseSpec) addLabel(target string, labels map[string]string) map[string]string {
	if key, value, ok := strings.Cut(tc.labels[target], "="); ok {
		labels[key] = value
	}
	return labels
}

func swapPorts(pod *corev1.Pod) {
	for i := range pod.Spec.Containers {
		port := &pod.Spec.Containers[i].Ports[0]
		port.ContainerPort = 80 + 81 - port.ContainerPort
	}
}

func newPod(namespace, name, address string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Namespace: namespace,
		Name:      name,
		UID:       types.UID(namespace + name),
		Labels:    map[string]string{"pod": name},
	}}
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: address, PodIPs: []corev1.PodIP{{IP: address}}}
	for _, protocol := range []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP} {
		for _, port := range []int32{80, 81} {
			suffix := strings.ToLower(string(protocol))
			pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{
				Name:  fmt.Sprintf("c%d%s", port, suffix),
				Image: "serve",
				Ports: []corev1.ContainerPort{{
					Name:          fmt.Sprintf("serve-%d-%s", port, suffix),
					ContainerPort: port,
					Protocol:      protocol,
				}},
			})
		}
	}
	return pod
}
