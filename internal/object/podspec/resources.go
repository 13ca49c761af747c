package podspec

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"
)

// GPU is the resource for NVIDIA's GPUs. Agents count them and assign them to containers.
const GPU corev1.ResourceName = "nvidia.com/gpu"

// ResourcesAnnotation of a Node lists the extended resources that it offers, such as "example.com/dongle=4", separated
// by commas. It is set in Git. Servers add these resources to the node's capacity.
const ResourcesAnnotation = "mainstay.dev/resources"

// ParseResources parses the value of ResourcesAnnotation.
func ParseResources(text string) (corev1.ResourceList, error) {
	list := corev1.ResourceList{}
	for item := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(item) == "" {
			continue
		}
		key, value, _ := strings.Cut(item, "=")
		name := corev1.ResourceName(strings.TrimSpace(key))
		if err := checkExtendedName(name); err != nil {
			return nil, err
		}
		count, err := strconv.ParseUint(strings.TrimSpace(value), 10, 63)
		if err != nil {
			return nil, fmt.Errorf("the count of %s must be an integer, such as %s=4", name, name)
		}
		if _, duplicate := list[name]; duplicate {
			return nil, fmt.Errorf("%s is listed twice: remove one", name)
		}
		list[name] = *resource.NewQuantity(int64(count), resource.DecimalSI)
	}
	return list, nil
}

// checkExtendedName returns an error if a Node in Git cannot offer a resource of that name.
func checkExtendedName(name corev1.ResourceName) error {
	domain, _, qualified := strings.Cut(string(name), "/")
	switch {
	case name == GPU:
		return fmt.Errorf("%s is detected by the node's agent: remove it", name)
	case !qualified || len(validation.IsQualifiedName(string(name))) > 0:
		return fmt.Errorf("%q is not a valid extended resource name, such as example.com/dongle", name)
	case strings.HasSuffix(domain, "kubernetes.io") || domain == "mainstay.dev":
		return fmt.Errorf("the domain of %s is reserved: use your own", name)
	}
	return nil
}

// OfferedResources returns the extended resources in the node's ResourcesAnnotation.
func OfferedResources(node *corev1.Node) corev1.ResourceList {
	list, _ := ParseResources(node.Annotations[ResourcesAnnotation]) // a commit with an invalid value is rejected
	return list
}

// WithOfferedResources returns the node's status with its OfferedResources added, and with the resources in former
// removed. A node whose agent has not reported a capacity yet offers nothing.
func WithOfferedResources(node *corev1.Node, former corev1.ResourceList) corev1.NodeStatus {
	status := node.Status
	offered := OfferedResources(node)
	if len(status.Capacity) == 0 || len(offered)+len(former) == 0 {
		return status
	}
	for _, list := range []*corev1.ResourceList{&status.Capacity, &status.Allocatable} {
		changed := corev1.ResourceList{}
		for name, amount := range *list {
			if _, stale := former[name]; !stale {
				changed[name] = amount
			}
		}
		maps.Copy(changed, offered)
		*list = changed
	}
	return status
}

// HugePages returns the resource for huge pages of a size in bytes, such as hugepages-2Mi.
func HugePages(size int64) corev1.ResourceName {
	return corev1.ResourceName(corev1.ResourceHugePagesPrefix + resource.NewQuantity(size, resource.BinarySI).String())
}

// HugePageSize returns the page size of a resource in bytes. It returns 0 unless the resource is for huge pages and
// names a valid size.
func HugePageSize(name corev1.ResourceName) int64 {
	text, huge := strings.CutPrefix(string(name), corev1.ResourceHugePagesPrefix)
	if !huge {
		return 0
	}
	size, err := ParseQuantity(text)
	if err != nil || size.Sign() <= 0 || size.CmpInt64(size.Value()) != 0 { // a fraction, or an overflow
		return 0
	}
	return size.Value()
}

// IsHugePages reports whether the medium of an emptyDir is HugePages, with or without a size.
func IsHugePages(medium corev1.StorageMedium) bool {
	return medium == corev1.StorageMediumHugePages ||
		strings.HasPrefix(string(medium), string(corev1.StorageMediumHugePagesPrefix))
}

// MediumPageSize returns the page size in bytes for an emptyDir of huge pages. The Pod must request pages of that size.
// If the medium names no size, the Pod must request exactly one page size.
func MediumPageSize(spec *corev1.PodSpec, medium corev1.StorageMedium) (int64, error) {
	requested := map[int64]bool{}
	var size int64
	for c := range Containers(spec) {
		for name := range c.Resources.Limits { // for huge pages, the request always equals the limit
			if bytes := HugePageSize(name); bytes > 0 {
				requested[bytes] = true
				size = bytes
			}
		}
	}
	wanted := corev1.ResourceName("huge pages")
	if text, sized := strings.CutPrefix(string(medium), string(corev1.StorageMediumHugePagesPrefix)); sized {
		wanted = corev1.ResourceName(corev1.ResourceHugePagesPrefix + text)
		size = HugePageSize(wanted)
	} else if len(requested) > 1 {
		return 0, fmt.Errorf("the Pod requests %d page sizes: specify one, such as HugePages-2Mi", len(requested))
	}
	if !requested[size] {
		return 0, fmt.Errorf("no container of the Pod requests %s: add this resource to resources.limits", wanted)
	}
	return size, nil
}
