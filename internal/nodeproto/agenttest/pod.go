package agenttest

import (
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// container holds the fields of a container's spec that its status repeats.
type container struct {
	Name  string `json:"name"`
	Image string `json:"image"`
}

// pod is a simulated Pod. It is guarded by Agent.mu.
type pod struct {
	ref        nodeproto.PodRef
	containers []container
	host, ip   string
	ready      bool
	succeeded  bool
	message    string // the Ready condition's message
	started    metav1.Time
	since      metav1.Time // the Ready condition's last transition time
}

// newPod returns a Pod with an address that no other Pod of the node has. The caller holds mu.
func (a *Agent) newPod(ref nodeproto.PodRef, containers []container) *pod {
	taken := make(map[string]bool, len(a.pods))
	for _, p := range a.pods {
		taken[p.ip] = taken[p.ip] || !p.succeeded
	}
	ip := a.podCIDR.Addr().Next().Next() // the first address is the node's own
	for taken[ip.String()] {
		ip = ip.Next()
	}
	return &pod{
		ref:        ref,
		containers: containers,
		host:       a.Address.String(),
		ip:         ip.String(),
	}
}

// condition returns a Pod condition whose last transition was at since.
func condition(conditionType corev1.PodConditionType, isTrue bool, since metav1.Time) corev1.PodCondition {
	c := corev1.PodCondition{Type: conditionType, Status: corev1.ConditionFalse, LastTransitionTime: since}
	if isTrue {
		c.Status = corev1.ConditionTrue
	}
	return c
}

// status returns the Pod's status, which is as large as one from a real agent.
func (p *pod) status() corev1.PodStatus {
	started := p.started // copies, because the status has pointers to them
	isReady := p.ready
	ready := condition(corev1.PodReady, p.ready, p.since)
	ready.Message = p.message
	s := corev1.PodStatus{
		Phase:     corev1.PodRunning,
		HostIP:    p.host,
		HostIPs:   []corev1.HostIP{{IP: p.host}},
		PodIP:     p.ip,
		PodIPs:    []corev1.PodIP{{IP: p.ip}},
		StartTime: &started,
		Conditions: []corev1.PodCondition{
			condition(corev1.PodReadyToStartContainers, true, p.started),
			condition(corev1.PodInitialized, true, p.started),
			ready,
			condition(corev1.ContainersReady, p.ready, p.since),
		},
	}
	for _, c := range p.containers {
		s.ContainerStatuses = append(s.ContainerStatuses, corev1.ContainerStatus{
			Name:        c.Name,
			Image:       c.Image,
			ImageID:     "sha256:0f6c8b1b7b3d0a5f7d2f4a0c8b1e6f3a9d5c7e2b4a6f8d0c1e3b5a7f9d2c4e6a",
			ContainerID: fmt.Sprintf("docker://%s-%s", p.ref.UID, c.Name),
			Ready:       isReady,
			Started:     &isReady,
			State:       corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: p.started}},
		})
	}
	if p.succeeded {
		s.Phase = corev1.PodSucceeded
		exit := &corev1.ContainerStateTerminated{Reason: "Completed", StartedAt: p.started, FinishedAt: p.since}
		for i := range s.ContainerStatuses {
			s.ContainerStatuses[i].State = corev1.ContainerState{Terminated: exit}
		}
	}
	return s
}

// succeed terminates a Pod with exit code 0, and reports its status. It ignores an unknown uid.
func (a *Agent) succeed(uid types.UID) {
	a.mu.Lock()
	if p := a.pods[uid]; p != nil {
		p.succeeded = true
	}
	a.mu.Unlock()
	a.SetNotReady(uid, "")
}

// object returns the Pod for a registration.
func (p *pod) object() corev1.Pod {
	meta := metav1.ObjectMeta{Namespace: p.ref.Namespace, Name: p.ref.Name, UID: p.ref.UID}
	return corev1.Pod{ObjectMeta: meta, Status: p.status()}
}

// node returns the Node for a registration. It has 64 cores, 256 GiB of memory, and room for 110 Pods.
func (a *Agent) node() *corev1.Node {
	capacity := corev1.ResourceList{
		corev1.ResourceCPU:    resource.MustParse("64"),
		corev1.ResourceMemory: resource.MustParse("256Gi"),
		corev1.ResourcePods:   resource.MustParse("110"),
	}
	return &corev1.Node{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Node"},
		ObjectMeta: metav1.ObjectMeta{Name: a.Name, Labels: map[string]string{
			corev1.LabelHostname:   a.Name,
			corev1.LabelOSStable:   "linux",
			corev1.LabelArchStable: "amd64",
		}},
		Status: corev1.NodeStatus{
			DeclaredFeatures: []string{dockeropts.FeatureDockerOptions},
			Capacity:         capacity,
			Allocatable:      capacity,
			Conditions:       nodeConditions(),
			Addresses: []corev1.NodeAddress{
				{Type: corev1.NodeInternalIP, Address: a.Address.String()},
				{Type: corev1.NodeHostName, Address: a.Name},
			},
			NodeInfo: corev1.NodeSystemInfo{
				OperatingSystem:         "linux",
				Architecture:            "amd64",
				KubeletVersion:          "agenttest",
				ContainerRuntimeVersion: "none",
			},
		},
	}
}

// nodeConditions returns the conditions of a healthy node.
func nodeConditions() (conditions []corev1.NodeCondition) {
	now := metav1.NewTime(time.Now().Truncate(time.Second))
	add := func(status corev1.ConditionStatus, kinds ...corev1.NodeConditionType) {
		for _, kind := range kinds {
			conditions = append(conditions, corev1.NodeCondition{
				Type:               kind,
				Status:             status,
				Reason:             "Simulated",
				LastHeartbeatTime:  now,
				LastTransitionTime: now,
			})
		}
	}
	add(corev1.ConditionTrue, corev1.NodeReady, "EngineResponsive", "LiveRestore")
	add(corev1.ConditionFalse, corev1.NodeNetworkUnavailable)
	add(corev1.ConditionFalse, corev1.NodeMemoryPressure, corev1.NodeDiskPressure, corev1.NodePIDPressure)
	return conditions
}

// Address returns the address of the n-th node. It is from a range that is reserved for benchmarks.
func Address(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{198, byte(18 + n>>16&1), byte(n >> 8), byte(n)})
}
