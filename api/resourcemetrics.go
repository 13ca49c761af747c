package api

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/usage"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// cpuCounters adds up the cpu time of nodes and containers. Reports have averages, but Prometheus wants counters. They
// start from zero with a new leader, which Prometheus handles like any restart. The zero value is ready to use.
type cpuCounters struct {
	mu     sync.Mutex
	byNode map[string]*cpuTimes // guarded by mu
}

// cpuTimes is a node's newest report, with the cpu seconds up to its end. It is never modified.
type cpuTimes struct {
	report     *usage.Report
	node       float64
	pods       map[string]float64 // by uid; includes containers that have ended
	containers map[containerKey]float64
}

type containerKey struct{ pod, name string }

// putUsage stores a report that has reached the leader.
func (a *API) putUsage(report *usage.Report) {
	a.Usage.Put(report)
	a.cpu.mu.Lock()
	defer a.cpu.mu.Unlock()
	if a.cpu.byNode == nil {
		a.cpu.byNode = map[string]*cpuTimes{}
	}
	a.cpu.byNode[report.Node] = a.cpu.byNode[report.Node].plus(report)
}

// prune forgets the nodes that have no fresh report.
func (c *cpuCounters) prune(fresh *usage.Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for node := range c.byNode {
		if fresh.Get(node) == nil {
			delete(c.byNode, node)
		}
	}
}

func (c *cpuCounters) of(node string) *cpuTimes {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byNode[node]
}

// plus returns the times after one more report. t is nil before the first. If reports were lost, the new one's average
// is assumed for the gap.
func (t *cpuTimes) plus(report *usage.Report) *cpuTimes {
	span := report.Window
	if t == nil {
		t = &cpuTimes{}
	} else {
		span = min(max(report.At.Sub(t.report.At), 0), usage.Fresh)
	}
	seconds := func(used usage.Amount) float64 { return float64(used.Millicores) * span.Seconds() / 1000 }
	next := &cpuTimes{
		report:     report,
		node:       t.node,
		pods:       map[string]float64{},
		containers: map[containerKey]float64{},
	}
	if report.Total != nil {
		next.node += seconds(*report.Total)
	}
	for _, pod := range report.Pods {
		next.pods[pod.UID] = t.pods[pod.UID]
		for _, c := range pod.Containers {
			key := containerKey{pod.UID, c.Name}
			next.containers[key] = t.containers[key] + seconds(c.Amount)
			next.pods[pod.UID] += seconds(c.Amount)
		}
	}
	return next
}

// resourceMetrics answers with what a node and its Pods use, as the kubelet does at path. It leaves out the Pods
// that the caller may not list.
func (a *API) resourceMetrics(w http.ResponseWriter, r *http.Request, node, path string) error {
	leader, err := a.leader(r.Context())
	if err != nil {
		return unavailable("only the leader knows what nodes and Pods use, and no server leads at the moment")
	}
	if leader != "" {
		return a.forwardRead(w, r, leader)
	}
	view := a.Store.View()
	known, err := knownNode(view, node)
	if err != nil {
		return err
	}
	times := a.cpu.of(node)
	if times == nil || a.Usage.Get(node) == nil {
		return unavailable("node " + node + " has not reported its usage recently")
	}
	e := exposition{at: times.report.At, samples: map[string][]byte{}}
	e.cadvisor = path == link.PathContainerMetrics
	e.addNode(known, times)
	for pod := range state.ListBy(view, tables.PodsByNode, node) {
		if a.allowed(callerOf(r), Access{Verb: "list", Resource: "pods", Namespace: pod.Namespace}) {
			e.addPod(pod, times)
		}
	}
	return writeMetrics(w, e.text())
}

// resourceFamilies are the metrics in the order in which they are written.
var resourceFamilies = []struct{ name, kind, help string }{
	{"container_cpu_usage_seconds_total", "counter", "CPU time that the container has used."},
	{"container_memory_working_set_bytes", "gauge", "Working set of the container."},
	{"container_start_time_seconds", "gauge", "When the container started, in Unix time."},
	{"machine_cpu_cores", "gauge", "CPU cores of the node."},
	{"machine_memory_bytes", "gauge", "Memory of the node."},
	{"node_cpu_usage_seconds_total", "counter", "CPU time that the node has used."},
	{"node_memory_working_set_bytes", "gauge", "Working set of the node."},
	{"pod_cpu_usage_seconds_total", "counter", "CPU time that the Pod's containers have used."},
	{"pod_memory_working_set_bytes", "gauge", "Working set of the Pod's containers."},
	{"resource_scrape_error", "gauge", "Always 0: without a measurement, the request fails."},
}

// exposition collects samples in Prometheus' text format.
type exposition struct {
	at       time.Time
	samples  map[string][]byte // by metric
	cadvisor bool              // use cAdvisor's names and labels, in which the node is the container with the id "/"
}

func (e exposition) add(metric, labels string, value float64) {
	e.samples[metric] = fmt.Appendf(e.samples[metric], "%s%s %g %d\n", metric, labels, value, e.at.UnixMilli())
}

func (e exposition) addNode(node *corev1.Node, times *cpuTimes) {
	prefix, labels := "node", ""
	if e.cadvisor {
		prefix, labels = "container", `{id="/"}`
		e.add("machine_cpu_cores", "", node.Status.Capacity.Cpu().AsApproximateFloat64())
		e.add("machine_memory_bytes", "", node.Status.Capacity.Memory().AsApproximateFloat64())
	} else {
		e.add("resource_scrape_error", "", 0)
	}
	if total := times.report.Total; total != nil {
		e.add(prefix+"_cpu_usage_seconds_total", labels, times.node)
		e.add(prefix+"_memory_working_set_bytes", labels, float64(total.Memory))
	}
}

// labelsOf returns the labels of a container. Queries for cAdvisor usually select containers by image!="".
func (e exposition) labelsOf(pod *corev1.Pod, container string) string {
	labels := fmt.Sprintf("container=%q,namespace=%q,pod=%q", container, pod.Namespace, pod.Name)
	all := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	if i := slices.IndexFunc(all, func(c corev1.Container) bool { return c.Name == container }); e.cadvisor && i >= 0 {
		labels += `,image="` + labelEscapes.Replace(all[i].Image) + `"`
	}
	return "{" + labels + "}"
}

// labelEscapes are the only escapes in Prometheus' text format. It rejects the others that %q writes.
var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (e exposition) addPod(pod *corev1.Pod, times *cpuTimes) {
	uid := string(pod.UID)
	containers := times.report.Pod(uid)
	if len(containers) == 0 || object.PodFinished(pod) {
		return
	}
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	var memory int64
	for _, c := range containers {
		labels := e.labelsOf(pod, c.Name)
		e.add("container_cpu_usage_seconds_total", labels, times.containers[containerKey{uid, c.Name}])
		e.add("container_memory_working_set_bytes", labels, float64(c.Memory))
		memory += c.Memory
		for _, s := range statuses {
			if s.Name == c.Name && s.State.Running != nil {
				e.add("container_start_time_seconds", labels, float64(s.State.Running.StartedAt.Unix()))
			}
		}
	}
	if !e.cadvisor {
		labels := fmt.Sprintf("{namespace=%q,pod=%q}", pod.Namespace, pod.Name)
		e.add("pod_cpu_usage_seconds_total", labels, times.pods[uid])
		e.add("pod_memory_working_set_bytes", labels, float64(memory))
	}
}

func (e exposition) text() []byte {
	var out bytes.Buffer
	for _, f := range resourceFamilies {
		if samples := e.samples[f.name]; samples != nil {
			fmt.Fprintf(&out, "# HELP %s %s\n# TYPE %s %s\n%s", f.name, f.help, f.name, f.kind, samples)
		}
	}
	return out.Bytes()
}
