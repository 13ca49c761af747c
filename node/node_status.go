package node

import (
	"cmp"
	"net/netip"
	"os"
	goruntime "runtime"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/agentfeature"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/nodestate"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// maxPods is how many Pods a node accepts. Same value as in Kubernetes.
	maxPods = 110
	// Mainstay's own conditions on the Node.
	conditionLiveRestore = "LiveRestore"
	conditionEngine      = "EngineResponsive"
)

// nodeState holds the facts from which the node's status is computed.
type nodeState struct {
	Info            runtime.Info
	Reserved        corev1.ResourceList // see reservedResources
	Shutdown        bool                // the node is shutting down
	EngineError     string              // why the engine did not respond; "" if it did
	UnresponsiveFor time.Duration       // time since the engine last responded; 0 while it is responding
	NetworkReady    bool                // the Pod range is in use
	NetworkError    string              // why the Pod range cannot be applied; "" if there is no error
	RoutingError    string              // what is wrong with the cluster's network here; "" if nothing is
	Overlap         rangeOverlap
	Routing         []corev1.NodeCondition
}

// newNode returns the Node that the agent registers.
func newNode(cfg *Config, ips []string, state nodeState, features hooks, now time.Time) *corev1.Node {
	labels := map[string]string{
		corev1.LabelHostname:   cfg.Name,
		corev1.LabelOSStable:   "linux",
		corev1.LabelArchStable: state.Info.Architecture,
	}
	return &corev1.Node{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Node"},
		ObjectMeta: metav1.ObjectMeta{Name: cfg.Name, Labels: labels},
		Status:     nodeStatus(cfg, ips, state, features, now),
	}
}

// nodeStatus returns the node's status. All conditions get now as their timestamps; preserveConditionTimes restores the
// timestamps of unchanged conditions.
func nodeStatus(cfg *Config, ips []string, state nodeState, features hooks, now time.Time) corev1.NodeStatus {
	s := corev1.NodeStatus{
		Capacity:    capacity(state.Info),
		Allocatable: allocatable(state.Info, state.Reserved),
		Conditions:  nodeConditions(state),
		NodeInfo: corev1.NodeSystemInfo{
			MachineID:               readIDFile("/etc/machine-id"),
			SystemUUID:              readIDFile("/sys/class/dmi/id/product_uuid"),
			BootID:                  readIDFile("/proc/sys/kernel/random/boot_id"),
			KernelVersion:           state.Info.KernelVersion,
			OSImage:                 state.Info.OperatingSystem,
			ContainerRuntimeVersion: state.Info.Engine,
			KubeletVersion:          object.KubernetesVersion(cfg.Version),
			OperatingSystem:         "linux",
			Architecture:            state.Info.Architecture,
		},
	}
	for _, name := range state.Info.Runtimes {
		s.RuntimeHandlers = append(s.RuntimeHandlers, corev1.NodeRuntimeHandler{Name: name})
	}
	for _, ip := range ips {
		s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ip})
	}
	s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeHostName, Address: cfg.Name})
	s.DeclaredFeatures = append(agentfeature.Supported(), podspec.InPlaceImages, ingress.FeatureMiddlewares)
	features.nodeStatus(&s)
	slices.Sort(s.DeclaredFeatures)
	for i := range s.Conditions {
		s.Conditions[i].LastHeartbeatTime = apiTime(now)
		s.Conditions[i].LastTransitionTime = apiTime(now)
	}
	if !cfg.BootTime.IsZero() {
		s.Conditions = append(s.Conditions, bootCondition(cfg.BootTime, state, now))
	}
	return s
}

func bootCondition(bootTime time.Time, state nodeState, now time.Time) corev1.NodeCondition {
	c := corev1.NodeCondition{Type: nodestate.NodeBooted, Status: corev1.ConditionTrue, Reason: "HostRunning"}
	c.LastHeartbeatTime = metav1.NewTime(now.Truncate(time.Second))
	c.LastTransitionTime = metav1.NewTime(bootTime.Truncate(time.Second))
	if state.Shutdown {
		c.Status, c.Reason, c.LastTransitionTime = corev1.ConditionFalse, "NodeShutdown", c.LastHeartbeatTime
	}
	return c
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

// readyAndEngineConditions returns the conditions that say whether the node can accept Pods, and whether its engine is
// responding.
func readyAndEngineConditions(state nodeState) (ready, engine corev1.NodeCondition) {
	ready = corev1.NodeCondition{
		Type:    corev1.NodeReady,
		Status:  corev1.ConditionTrue,
		Reason:  "AgentReady",
		Message: "the agent is running and the container engine is responding",
	}
	switch {
	case state.Shutdown:
		ready.Status = corev1.ConditionFalse
		ready.Reason = "NodeShutdown"
		ready.Message = messageShutdown
	case state.EngineError != "" && state.UnresponsiveFor >= engineNotReadyAfter:
		ready.Status = corev1.ConditionFalse
		ready.Reason = "EngineUnresponsive"
		ready.Message = state.EngineError
	case !state.NetworkReady:
		ready.Status = corev1.ConditionFalse
		ready.Reason = "NetworkNotReady"
		ready.Message = cmp.Or(state.NetworkError, state.Overlap.message, "the Pod address range is not configured")
	}
	engine = corev1.NodeCondition{Type: conditionEngine, Status: corev1.ConditionTrue, Reason: "EngineAnswers"}
	if state.EngineError != "" {
		engine.Status = corev1.ConditionFalse
		engine.Reason = "EngineUnresponsive"
		engine.Message = state.EngineError
	}
	return ready, engine
}

// nodeConditions returns those of the core, without timestamps.
func nodeConditions(state nodeState) []corev1.NodeCondition {
	ready, engine := readyAndEngineConditions(state)
	liveRestore := corev1.NodeCondition{
		Type:   conditionLiveRestore,
		Status: corev1.ConditionTrue,
		Reason: "LiveRestoreEnabled",
	}
	if !state.Info.LiveRestore {
		liveRestore.Status = corev1.ConditionFalse
		liveRestore.Reason = "LiveRestoreDisabled"
		liveRestore.Message = `containers stop when the engine restarts: ` +
			`set "live-restore": true in /etc/docker/daemon.json`
	}
	routed := corev1.NodeCondition{
		Type:   corev1.NodeNetworkUnavailable,
		Status: corev1.ConditionFalse,
		Reason: "RoutesInPlace",
	}
	if state.RoutingError != "" {
		routed.Status = corev1.ConditionTrue
		routed.Reason = "RoutingFailed"
		routed.Message = state.RoutingError
	}
	all := []corev1.NodeCondition{ready, engine, liveRestore, routed}
	return slices.Concat(all, state.Routing, state.Overlap.conditions())
}

// preserveConditionTimes gives unchanged conditions their old times, so that a status in which nothing has changed
// equals the previous one.
func preserveConditionTimes(s, before *corev1.NodeStatus) {
	for i := range s.Conditions {
		c := &s.Conditions[i]
		same := func(old corev1.NodeCondition) bool { return old.Type == c.Type && old.Status == c.Status }
		index := slices.IndexFunc(before.Conditions, same)
		if index < 0 {
			continue
		}
		old := before.Conditions[index]
		c.LastTransitionTime = old.LastTransitionTime
		if old.Reason == c.Reason && old.Message == c.Message {
			c.LastHeartbeatTime = old.LastHeartbeatTime
		}
	}
}

// readIDFile returns an ID that the system keeps in a file, "" if it has no such file.
func readIDFile(path string) string {
	raw, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(raw))
}

// hostIPs returns the configured address, or else HostIP.
func hostIPs(configured netip.Addr) []string {
	if !configured.IsValid() {
		configured = HostIP()
	}
	return []string{configured.String()}
}

// defaultArchitecture fills in the agent's architecture if the engine does not report one.
func defaultArchitecture(info *runtime.Info) {
	if info.Architecture == "" {
		info.Architecture = goruntime.GOARCH
	}
}
