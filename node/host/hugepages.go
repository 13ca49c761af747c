package host

import (
	"fmt"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// hugePagesDir has a directory for each page size that the kernel supports, such as hugepages-2048kB.
const hugePagesDir = "sys/kernel/mm/hugepages"

// HugePagePools returns how many bytes the host has set aside as huge pages, by page size. Empty pools are skipped.
func HugePagePools(root string) map[int64]int64 {
	pools := map[int64]int64{}
	dirs, _ := os.ReadDir(filepath.Join(root, hugePagesDir)) // the kernel may be built without huge pages
	for _, dir := range dirs {
		var kilobytes int64
		if _, err := fmt.Sscanf(dir.Name(), "hugepages-%dkB", &kilobytes); err != nil {
			continue
		}
		if pages := readInt(filepath.Join(root, hugePagesDir, dir.Name(), "nr_hugepages")); pages > 0 {
			pools[kilobytes<<10] = pages * kilobytes << 10
		}
	}
	return pools
}

// hugePageLimit returns how many bytes of pages of one size a container may use.
func hugePageLimit(c *corev1.Container, size int64) int64 {
	for name, limit := range c.Resources.Limits {
		if podspec.HugePageSize(name) == size {
			return limit.Value()
		}
	}
	return 0
}

// hugeTLBPrefix returns the prefix of the hugetlb controller's file names for a page size, such as hugetlb.2MB.
func hugeTLBPrefix(size int64) string {
	switch {
	case size >= 1<<30:
		return fmt.Sprintf("hugetlb.%dGB", size>>30)
	case size >= 1<<20:
		return fmt.Sprintf("hugetlb.%dMB", size>>20)
	default:
		return fmt.Sprintf("hugetlb.%dKB", size>>10)
	}
}

// AddDevices adds the host's GPUs and huge pages to its capacity.
func AddDevices(capacity corev1.ResourceList, root string) {
	if gpus, _ := FindGPUs(root); len(gpus) > 0 {
		capacity[podspec.GPU] = *resource.NewQuantity(int64(len(gpus)), resource.DecimalSI)
	}
	for size, bytes := range HugePagePools(root) {
		capacity[podspec.HugePages(size)] = *resource.NewQuantity(bytes, resource.BinarySI)
	}
}
