package convert

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

const (
	defaultCPUPeriod = 100_000 // µs, as in the kernel
	sharesPerCPU     = 1024
)

// setResources converts limits and reservations. Compose starts whatever it is told to, so nothing becomes a request
// that could keep a Pod from its node.
func (b containerBuilder) setResources() {
	limits := ptr.Deref(b.deploy().Resources.Limits, types.Resource{})
	reserved := ptr.Deref(b.deploy().Resources.Reservations, types.Resource{})
	cpus := cmp.Or(float64(limits.NanoCPUs), float64(b.CPUS),
		float64(b.CPUQuota)/float64(cmp.Or(b.CPUPeriod, defaultCPUPeriod)))
	if cpus > 0 {
		milli := max(1, int64(math.Round(cpus*1000)))
		b.limit(corev1.ResourceCPU, resource.NewMilliQuantity(milli, resource.DecimalSI), "cpu_quota", "cpus")
	}
	if memory := int64(cmp.Or(limits.MemoryBytes, b.MemLimit)); memory > 0 {
		b.limit(corev1.ResourceMemory, resource.NewQuantity(memory, resource.BinarySI), "mem_limit")
		b.options.MemorySwap = cmp.Or(int64(b.MemSwapLimit), 2*memory) // Docker's default
	} else if b.MemSwapLimit > 0 {
		b.refuse(object.CodeMissingField, b.key.Child("memswap_limit"), "needs a memory limit: add mem_limit")
	}
	b.options.MemoryReservation = int64(cmp.Or(reserved.MemoryBytes, b.MemReservation))
	b.options.CPUShares, b.options.CPUSet = b.CPUShares, b.CPUSet
	if b.CPUShares == 0 && reserved.NanoCPUs > 1 { // a smaller one would rank the service below its neighbors
		b.options.CPUShares = int64(reserved.NanoCPUs * sharesPerCPU)
	}
	b.options.PidsLimit = cmp.Or(limits.Pids, b.PidsLimit)
	if b.written.Get("mem_swappiness") != nil && b.MemSwappiness >= 0 {
		b.options.MemorySwappiness = new(int64(b.MemSwappiness))
	}
	if b.written.Get("oom_score_adj") != nil {
		b.options.OOMScoreAdj = new(int(b.OomScoreAdj))
	}
	b.setUlimits()
}

// limit sets a limit, and a request of zero: a missing request would default to the limit. shortKeys are the
// keys that may set it instead of deploy.resources.
func (s *service) limit(name corev1.ResourceName, limit *resource.Quantity, shortKeys ...string) {
	r := &s.container.Resources
	if r.Limits == nil {
		r.Limits, r.Requests = corev1.ResourceList{}, corev1.ResourceList{}
	}
	r.Limits[name], r.Requests[name] = *limit, resource.Quantity{}
	key := s.key.Child("deploy", "resources")
	for _, short := range shortKeys {
		if s.written.Get(short) != nil {
			key = s.key.Child(short)
		}
	}
	s.origins["resources.limits."+string(name)], s.origins["resources.requests."+string(name)] = key, key
}

func (s *service) setUlimits() {
	for name, limit := range s.Ulimits {
		soft, hard := cmp.Or(limit.Single, limit.Soft), cmp.Or(limit.Single, limit.Hard)
		s.options.Ulimits = withEntry(s.options.Ulimits, name, dockeropts.Ulimit{Soft: int64(soft), Hard: int64(hard)})
	}
}

// setDevices converts devices and GPUs. As under Compose, services share them.
func (s *service) setDevices() {
	s.options.DeviceCgroupRules = s.DeviceCgroupRules
	for _, d := range s.Devices {
		device := dockeropts.Device{Host: d.Source}
		if d.Target != d.Source {
			device.Path = d.Target
		}
		if d.Permissions != "rwm" {
			device.Permissions = d.Permissions
		}
		s.options.Devices = append(s.options.Devices, device)
	}
	for _, gpus := range s.Gpus {
		if len(gpus.Capabilities) > 0 && !slices.Contains(gpus.Capabilities, "gpu") {
			gpus.Capabilities = append(slices.Clone(gpus.Capabilities), "gpu")
		}
		s.requestDevices(gpus)
	}
	for _, request := range ptr.Deref(s.deploy().Resources.Reservations, types.Resource{}).Devices {
		s.requestDevices(request)
	}
}

func (s *service) requestDevices(r types.DeviceRequest) {
	s.options.DeviceRequests = append(s.options.DeviceRequests, dockeropts.DeviceRequest{
		Driver:       r.Driver,
		Count:        max(0, int(r.Count)), // -1 is all
		IDs:          r.IDs,
		Capabilities: r.Capabilities,
		Options:      r.Options,
	})
}

// setLogging converts the limits of a log. Logs are always files, so that `mainstay logs` can read them.
func (b containerBuilder) setLogging() {
	if b.Logging == nil {
		return
	}
	if !slices.Contains([]string{"", "json-file", "local"}, b.Logging.Driver) {
		b.note(object.CodeNoEffect, b.key.Child("logging", "driver"),
			"has no effect, because logs are always files on the node: read them with `mainstay logs`")
		return
	}
	for _, name := range sortedKeys(b.Logging.Options) {
		var err error
		var size types.UnitBytes
		value, key := b.Logging.Options[name], b.key.Child("logging", "options", name)
		switch name {
		case "max-size":
			err = size.DecodeMapstructure(value)
			b.options.LogMaxSize = max(0, int64(size))
		case "max-file":
			b.options.LogMaxFiles, err = strconv.Atoi(value)
		default:
			b.note(object.CodeNoEffect, key, "has no effect: only max-size and max-file apply")
		}
		if err != nil {
			b.refuse(object.CodeInvalidValue, key, `is not valid: write a size as "10m", and a number of files as "3"`)
		}
	}
}
