package node

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	goruntime "runtime"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// maxPods is how many Pods a node accepts. Same value as in Kubernetes.
	maxPods = 110
	// maxImages is how many images a node reports in addition to those pulled ahead, largest first. Same value as in
	// Kubernetes.
	maxImages = 50
	// Mainstay's own conditions on the Node.
	conditionLiveRestore = "LiveRestore"
	conditionEngine      = "EngineResponsive"
	conditionConntrack   = "ConntrackPressure"
)

// vitals holds the facts from which the node's status is computed.
type vitals struct {
	Info         runtime.Info
	Images       []corev1.ContainerImage // as last listed
	Strain       strain
	EngineError  string        // why the engine did not answer; "" if it did
	Silent       time.Duration // since the engine last answered; 0 while it does
	Networked    bool          // the Pod range is in use
	NetworkError string        // why the Pod range cannot be used; "" if it is, or none is known
	RoutingError string        // what is wrong with the cluster's network here; "" if nothing is
	Ahead        ahead
	PortsInUse   map[string]string // see agent.portsInUse
}

// newNode returns the Node that the agent registers.
func newNode(cfg *Config, ips []string, v vitals, now time.Time) *corev1.Node {
	labels := map[string]string{
		corev1.LabelHostname:   cfg.Name,
		corev1.LabelOSStable:   "linux",
		corev1.LabelArchStable: v.Info.Architecture,
	}
	return &corev1.Node{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Node"},
		ObjectMeta: metav1.ObjectMeta{Name: cfg.Name, Labels: labels},
		Status:     nodeStatus(cfg, ips, v, now),
	}
}

// nodeStatus returns the node's status. All conditions carry the time now; keepTimes restores the times of unchanged
// ones.
func nodeStatus(cfg *Config, ips []string, v vitals, now time.Time) corev1.NodeStatus {
	s := corev1.NodeStatus{
		Capacity:    capacity(v.Info),
		Allocatable: allocatable(v.Info),
		Conditions:  conditions(v, metav1.NewTime(now.Truncate(time.Second))),
		Images:      images(v.Images, v.Ahead.Pulled),
		NodeInfo: corev1.NodeSystemInfo{
			MachineID:               fileID("/etc/machine-id"),
			SystemUUID:              fileID("/sys/class/dmi/id/product_uuid"),
			BootID:                  fileID("/proc/sys/kernel/random/boot_id"),
			KernelVersion:           v.Info.KernelVersion,
			OSImage:                 v.Info.OperatingSystem,
			ContainerRuntimeVersion: v.Info.Engine,
			KubeletVersion:          cfg.Version,
			OperatingSystem:         "linux",
			Architecture:            v.Info.Architecture,
		},
	}
	for _, name := range v.Info.Runtimes {
		s.RuntimeHandlers = append(s.RuntimeHandlers, corev1.NodeRuntimeHandler{Name: name})
	}
	for _, ip := range ips {
		s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ip})
	}
	s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeHostName, Address: cfg.Name})
	if cfg.Networks != nil {
		for _, network := range cfg.Networks() {
			s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: object.NodeNetwork, Address: network})
		}
	}
	return s
}

// capacity returns the host's resources and its Pod limit.
func capacity(info runtime.Info) corev1.ResourceList {
	list := info.Capacity.DeepCopy()
	if list == nil {
		list = corev1.ResourceList{}
	}
	list[corev1.ResourcePods] = *resource.NewQuantity(maxPods, resource.DecimalSI)
	return list
}

// allocatable returns the capacity without the memory that the engine itself needs, or that is set aside as huge pages.
func allocatable(info runtime.Info) corev1.ResourceList {
	list := capacity(info)
	delete(list, object.VolumesDisk) // Pods cannot ask for it
	memory, ok := list[corev1.ResourceMemory]
	reserved := info.ReservedOverhead.DeepCopy()
	for name, pool := range list {
		if object.HugePageSize(name) > 0 {
			reserved.Add(pool)
		}
	}
	if ok && reserved.Sign() > 0 && reserved.Cmp(memory) < 0 {
		memory.Sub(reserved)
		list[corev1.ResourceMemory] = memory
	}
	return list
}

// images returns the images to report: the largest ones, and all that were pulled ahead, under the names that servers
// requested.
func images(all []corev1.ContainerImage, pulled []string) []corev1.ContainerImage {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b corev1.ContainerImage) int { return cmp.Compare(b.SizeBytes, a.SizeBytes) })
	shown := all[:min(len(all), maxImages)]
	for _, name := range pulled {
		named := func(i corev1.ContainerImage) bool { return slices.Contains(i.Names, name) }
		if slices.ContainsFunc(shown, named) {
			continue
		}
		image := corev1.ContainerImage{Names: []string{name}} // the engine knows it by another name
		if i := slices.IndexFunc(all, named); i >= 0 {
			image = all[i]
		}
		shown = append(shown[:len(shown):len(shown)], image)
	}
	return shown
}

// readyAndEngine returns the conditions that say whether the node may get Pods, and whether its engine answers.
func readyAndEngine(v vitals) (ready, engine corev1.NodeCondition) {
	ready = corev1.NodeCondition{
		Type:    corev1.NodeReady,
		Status:  corev1.ConditionTrue,
		Reason:  "AgentReady",
		Message: "the agent runs and its engine answers",
	}
	switch {
	case v.EngineError != "" && v.Silent >= silentIsNotReady:
		ready.Status = corev1.ConditionFalse
		ready.Reason = "EngineUnresponsive"
		ready.Message = v.EngineError
	case !v.Networked:
		ready.Status = corev1.ConditionFalse
		ready.Reason = "NetworkNotReady"
		ready.Message = cmp.Or(v.NetworkError, "the Pod address range is not configured")
	}
	engine = corev1.NodeCondition{Type: conditionEngine, Status: corev1.ConditionTrue, Reason: "EngineAnswers"}
	if v.EngineError != "" {
		engine.Status = corev1.ConditionFalse
		engine.Reason = "EngineUnresponsive"
		engine.Message = v.EngineError
	}
	return ready, engine
}

// conditions returns Kubernetes' conditions of a node and Mainstay's own, all with the time now.
func conditions(v vitals, now metav1.Time) []corev1.NodeCondition {
	ready, engine := readyAndEngine(v)
	live := corev1.NodeCondition{
		Type:   conditionLiveRestore,
		Status: corev1.ConditionTrue,
		Reason: "LiveRestoreEnabled",
	}
	if !v.Info.LiveRestore {
		live.Status = corev1.ConditionFalse
		live.Reason = "LiveRestoreDisabled"
		live.Message = `containers stop when the engine restarts: set "live-restore": true in /etc/docker/daemon.json`
	}
	pulled := corev1.NodeCondition{Type: object.PullCondition, Status: corev1.ConditionTrue, Reason: "NoPullFailed"}
	if v.Ahead.Failures != "" {
		pulled.Status = corev1.ConditionFalse
		pulled.Reason = "PullFailed"
		pulled.Message = v.Ahead.Failures
	}
	routed := corev1.NodeCondition{
		Type:   corev1.NodeNetworkUnavailable,
		Status: corev1.ConditionFalse,
		Reason: "RoutesInPlace",
	}
	if v.RoutingError != "" {
		routed.Status = corev1.ConditionTrue
		routed.Reason = "RoutingFailed"
		routed.Message = v.RoutingError
	}
	all := []corev1.NodeCondition{ready, engine, live, pulled, routed}
	all = append(all, v.Strain.conditions(v.Info.Room, now.Time)...)
	if len(v.PortsInUse) > 0 {
		all = append(all, corev1.NodeCondition{
			Type:    object.PortsInUse,
			Status:  corev1.ConditionTrue,
			Reason:  "WantedByLoadBalancer",
			Message: object.PortsInUseMessage(v.PortsInUse),
		})
	}
	for i := range all {
		all[i].LastHeartbeatTime = now
		all[i].LastTransitionTime = now
	}
	return all
}

// keepTimes gives unchanged conditions their old times, so that a status in which nothing has changed equals the one
// before.
func keepTimes(s, before *corev1.NodeStatus) {
	for i := range s.Conditions {
		c := &s.Conditions[i]
		same := func(old corev1.NodeCondition) bool { return old.Type == c.Type && old.Status == c.Status }
		at := slices.IndexFunc(before.Conditions, same)
		if at < 0 {
			continue
		}
		old := before.Conditions[at]
		c.LastTransitionTime = old.LastTransitionTime
		if old.Reason == c.Reason && old.Message == c.Message {
			c.LastHeartbeatTime = old.LastHeartbeatTime
		}
	}
}

// fileID returns an ID that the system keeps in a file, "" if it has no such file.
func fileID(path string) string {
	raw, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(raw))
}

// HostIP returns the address from which this host reaches others. It sends no packet to find out.
func HostIP() netip.Addr {
	conn, err := net.Dial("udp4", "192.0.2.1:9")
	if err != nil {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}) // without a network, this is the cluster's only node
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}

// hostIPs returns the configured address, or else HostIP.
func hostIPs(configured netip.Addr) []string {
	if !configured.IsValid() {
		configured = HostIP()
	}
	return []string{configured.String()}
}

// architecture fills in the agent's architecture if the engine does not report one.
func architecture(info *runtime.Info) {
	if info.Architecture == "" {
		info.Architecture = goruntime.GOARCH
	}
}
