package vertical

import (
	"cmp"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
)

// The numbers in this file are the defaults of Kubernetes' recommender.
const (
	day      = 24 * time.Hour
	mebibyte = 1 << 20

	bucketGrowth = 1.05 // each bucket is 5 % wider than the one before
	numBuckets   = 176  // up to a thousand cores, or a terabyte
	memoryDays   = 8

	lowerPercentile  = 0.5
	targetPercentile = 0.9
	upperPercentile  = 0.95
	safetyMargin     = 1.15

	defaultBumpRatio = 1.2
	defaultMinBump   = 100 * mebibyte
)

// scale describes the buckets of a resource, in millicores or bytes.
type scale struct {
	name       corev1.ResourceName
	first      float64 // the width of the first bucket
	step       float64 // recommendations are rounded up to a multiple of it
	podMinimum float64 // the containers of a Pod share it equally
}

var (
	cpuScale    = scale{name: corev1.ResourceCPU, first: 10, step: 1, podMinimum: 25}
	memoryScale = scale{name: corev1.ResourceMemory, first: 1e7, step: mebibyte, podMinimum: 250 * mebibyte}
)

func (s scale) bucketOf(amount int64) int {
	widths := float64(max(amount, 0)) / s.first
	return min(int(math.Log(widths*(bucketGrowth-1)+1)/math.Log(bucketGrowth)), numBuckets-1)
}

func (s scale) endOf(bucket int) float64 {
	return s.first * (math.Pow(bucketGrowth, float64(bucket+1)) - 1) / (bucketGrowth - 1)
}

func (s scale) quantity(amount float64) resource.Quantity {
	rounded := int64(math.Ceil(amount/s.step) * s.step)
	if s.name == corev1.ResourceCPU {
		return *resource.NewMilliQuantity(rounded, resource.DecimalSI)
	}
	return *resource.NewQuantity(rounded, resource.BinarySI)
}

// usageFor returns a usage whose recommendation is just enough for a request.
func (s scale) usageFor(request resource.Quantity) int64 {
	bucket := 0
	for bucket < numBuckets-1 && request.Cmp(s.quantity(s.endOf(bucket)*safetyMargin)) > 0 {
		bucket++
	}
	return int64(s.endOf(bucket)) - 1
}

// history is what one container has used. It ages only while it gets samples, so a workload that runs once a month
// keeps what was learned.
type history object.ContainerUsage

// advance ages the history by one hour or one day, if a new one has begun since the last sample.
func (h *history) advance(now time.Time) {
	const hoursPerDay = 24
	hour := now.Unix() / int64(time.Hour/time.Second)
	if len(h.Memory) == 0 || hour/hoursPerDay > h.Hour/hoursPerDay {
		h.Memory = slices.Insert(h.Memory[:min(len(h.Memory), memoryDays-1)], 0, object.MemoryPeak{})
	}
	if hour > h.Hour {
		for i, weight := range h.CPU {
			h.CPU[i] = int64(float64(weight) * math.Exp2(-1.0/hoursPerDay)) // a half-life of one day
		}
	}
	h.Hour = hour
}

// addCPU records that a container has used some millicores for a duration.
func (h *history) addCPU(millicores int64, duration time.Duration) {
	bucket := cpuScale.bucketOf(millicores)
	if len(h.CPU) == 0 {
		h.FirstBucket = bucket
	}
	if missing := h.FirstBucket - bucket; missing > 0 {
		h.CPU, h.FirstBucket = append(make([]int64, missing), h.CPU...), bucket
	}
	if missing := bucket - h.FirstBucket - len(h.CPU) + 1; missing > 0 {
		h.CPU = append(h.CPU, make([]int64, missing)...)
	}
	h.CPU[bucket-h.FirstBucket] += int64(duration / time.Second)
}

// addMemory records a working set. advance must have been called.
func (h *history) addMemory(bytes int64) { h.Memory[0].Used = max(h.Memory[0].Used, bytes) }

// addKill records that a container with these resources ran out of memory. Recording it twice changes nothing. advance
// must have been called.
func (h *history) addKill(size corev1.ResourceRequirements, policy vpaapi.ContainerResourcePolicy) {
	ratio, bump := defaultBumpRatio, float64(defaultMinBump)
	if policy.OOMBumpUpRatio != nil {
		ratio = policy.OOMBumpUpRatio.AsApproximateFloat64()
	}
	if policy.OOMMinBumpUp != nil {
		bump = policy.OOMMinBumpUp.AsApproximateFloat64()
	}
	today := &h.Memory[0]
	used := float64(max(today.Used, cmp.Or(size.Requests.Memory().Value(), size.Limits.Memory().Value())))
	today.Needed = max(today.Needed, int64(max(used*ratio, used+bump)))
}

// weights returns the weight of each bucket of a resource.
func (h *history) weights(s scale) (weights [numBuckets]float64) {
	if s.name == corev1.ResourceCPU {
		for i, weight := range h.CPU {
			weights[h.FirstBucket+i] = float64(weight)
		}
		return weights
	}
	for age, peak := range h.Memory {
		if bytes := max(peak.Used, peak.Needed); bytes > 0 {
			weights[s.bucketOf(bytes)] += math.Exp2(-float64(age))
		}
	}
	return weights
}

// estimate returns a percentile of a resource's usage, plus the margin. It returns 0 if nothing was measured.
func (h *history) estimate(s scale, percentile float64) float64 {
	weights, total := h.weights(s), 0.0
	for _, weight := range weights {
		total += weight
	}
	sum := 0.0
	for bucket, weight := range weights {
		sum += weight
		if weight > 0 && sum >= percentile*total {
			return s.endOf(bucket) * safetyMargin
		}
	}
	return 0
}

// recommend returns the recommendation for one of a Pod's scaled containers. The shorter the history, the further the
// bounds are from the target: after one day, the upper bound is still twice as high.
func (h *history) recommend(policy vpaapi.ContainerResourcePolicy, containers int) vpaapi.ContainerRecommendation {
	days := max(float64(h.Seconds), time.Minute.Seconds()) / day.Seconds()
	amounts := func(percentile, factor float64) corev1.ResourceList {
		list := corev1.ResourceList{}
		for _, s := range []scale{cpuScale, memoryScale} {
			if amount := h.estimate(s, percentile); amount > 0 && policy.Controls(s.name) {
				list[s.name] = s.quantity(max(amount*factor, s.podMinimum/float64(containers)))
			}
		}
		return list
	}
	target := amounts(targetPercentile, 1)
	return vpaapi.ContainerRecommendation{
		Target:         policy.Clamp(target),
		LowerBound:     policy.Clamp(amounts(lowerPercentile, math.Pow(1+0.001/days, -2))),
		UpperBound:     policy.Clamp(amounts(upperPercentile, 1+1/days)),
		UncappedTarget: target,
	}
}

// historyOf returns the history of a container, and creates it if necessary.
func historyOf(w *object.WorkloadUsage, container string) *history {
	if w.Containers[container] == nil {
		if w.Containers == nil {
			w.Containers = map[string]*object.ContainerUsage{}
		}
		w.Containers[container] = &object.ContainerUsage{}
	}
	return (*history)(w.Containers[container])
}

// recommendPod returns the recommendation for the containers of a workload's template.
func recommendPod(
	a *vpaapi.VerticalPodAutoscaler, workload object.Object, w *object.WorkloadUsage,
) (r vpaapi.PodRecommendation) {
	spec, _ := object.PodSpec(workload)
	var scaled []string
	for _, c := range spec.Containers {
		if a.PolicyFor(c.Name).Mode != vpaapi.ModeOff {
			scaled = append(scaled, c.Name)
		}
	}
	for _, name := range scaled {
		if c := historyOf(w, name).recommend(a.PolicyFor(name), len(scaled)); len(c.Target) > 0 {
			c.ContainerName = name
			r.ContainerRecommendations = append(r.ContainerRecommendations, c)
		}
	}
	return r
}
