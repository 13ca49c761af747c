package convert

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	defaultCPUPeriod = 100_000 // µs, as in the kernel
	sharesPerCPU     = 1024
	minCPUShares     = 2
)

// setResources converts limits and reservations. Compose starts whatever it is told to, so nothing becomes a request
// that could keep a Pod from its node.
func (c *converter) setResources(s *service) {
	limits := ptr.Deref(s.deploy().Resources.Limits, types.Resource{})
	reserved := ptr.Deref(s.deploy().Resources.Reservations, types.Resource{})
	cpus := cmp.Or(float64(limits.NanoCPUs), float64(s.CPUS),
		float64(s.CPUQuota)/float64(cmp.Or(s.CPUPeriod, defaultCPUPeriod)))
	if cpus > 0 {
		milli := max(1, int64(math.Round(cpus*1000)))
		s.limit(corev1.ResourceCPU, resource.NewMilliQuantity(milli, resource.DecimalSI), "cpu_quota", "cpus")
	}
	if memory := int64(cmp.Or(limits.MemoryBytes, s.MemLimit)); memory > 0 {
		s.limit(corev1.ResourceMemory, resource.NewQuantity(memory, resource.BinarySI), "mem_limit")
		s.options.MemorySwap = cmp.Or(int64(s.MemSwapLimit), 2*memory) // Docker's default
	} else if s.MemSwapLimit > 0 {
		c.refuse(object.CodeMissingField, s.key.Child("memswap_limit"), "needs a memory limit: add mem_limit")
	}
	s.options.MemoryReservation = int64(cmp.Or(reserved.MemoryBytes, s.MemReservation))
	s.options.CPUShares, s.options.CPUSet = s.CPUShares, s.CPUSet
	if s.CPUShares == 0 && reserved.NanoCPUs > 0 {
		s.options.CPUShares = max(minCPUShares, int64(reserved.NanoCPUs*sharesPerCPU))
	}
	s.options.PidsLimit = cmp.Or(limits.Pids, s.PidsLimit)
	if s.written.Get("mem_swappiness") != nil && s.MemSwappiness >= 0 {
		s.options.MemorySwappiness = new(int64(s.MemSwappiness))
	}
	if s.written.Get("oom_score_adj") != nil {
		s.options.OOMScoreAdj = new(int(s.OomScoreAdj))
	}
	s.setUlimits()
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
		if s.options.Ulimits == nil {
			s.options.Ulimits = map[string]object.Ulimit{}
		}
		soft, hard := cmp.Or(limit.Single, limit.Soft), cmp.Or(limit.Single, limit.Hard)
		s.options.Ulimits[name] = object.Ulimit{Soft: int64(soft), Hard: int64(hard)}
	}
}

// setDevices converts devices and GPUs. As under Compose, services share them.
func (c *converter) setDevices(s *service) {
	s.options.DeviceCgroupRules = s.DeviceCgroupRules
	for _, d := range s.Devices {
		device := object.Device{Host: d.Source}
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
	s.options.DeviceRequests = append(s.options.DeviceRequests, object.DeviceRequest{
		Driver:       r.Driver,
		Count:        max(0, int(r.Count)), // -1 is all
		IDs:          r.IDs,
		Capabilities: r.Capabilities,
		Options:      r.Options,
	})
}

// setLogging converts the limits of a log. Logs are always files, so that `mainstay logs` can read them.
func (c *converter) setLogging(s *service) {
	if s.Logging == nil {
		return
	}
	if !slices.Contains([]string{"", "json-file", "local"}, s.Logging.Driver) {
		c.note(object.CodeNoEffect, s.key.Child("logging", "driver"),
			"has no effect, because logs are always files on the node: read them with `mainstay logs`")
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.Logging.Options)) {
		var err error
		var size types.UnitBytes
		value, key := s.Logging.Options[name], s.key.Child("logging", "options", name)
		switch name {
		case "max-size":
			err = size.DecodeMapstructure(value)
			s.options.LogMaxSize = max(0, int64(size))
		case "max-file":
			s.options.LogMaxFiles, err = strconv.Atoi(value)
		default:
			c.note(object.CodeNoEffect, key, "has no effect: only max-size and max-file apply")
		}
		if err != nil {
			c.refuse(object.CodeInvalidValue, key, `is not valid: write a size as "10m", and a number of files as "3"`)
		}
	}
}
