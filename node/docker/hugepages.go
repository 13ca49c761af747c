package docker

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/object"
)

// hugePagesDir has a directory for each page size that the kernel supports, such as hugepages-2048kB.
const hugePagesDir = "sys/kernel/mm/hugepages"

// hugePagePools returns how many bytes the host has set aside as huge pages, by page size. Empty pools are left out.
func hugePagePools(root string) map[int64]int64 {
	pools := map[int64]int64{}
	dirs, _ := os.ReadDir(filepath.Join(root, hugePagesDir)) // the kernel may be built without huge pages
	for _, dir := range dirs {
		var kilobytes int64
		if _, err := fmt.Sscanf(dir.Name(), "hugepages-%dkB", &kilobytes); err != nil {
			continue
		}
		if pages := numberIn(filepath.Join(root, hugePagesDir, dir.Name(), "nr_hugepages")); pages > 0 {
			pools[kilobytes<<10] = pages * kilobytes << 10
		}
	}
	return pools
}

// numberIn returns the number in one of the kernel's files, or 0 if there is none.
func numberIn(path string) int64 {
	text, _ := os.ReadFile(path)
	n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n
}

// hugePageLimit returns how many bytes of pages of one size a container may use.
func hugePageLimit(c *corev1.Container, size int64) int64 {
	for name, limit := range c.Resources.Limits {
		if object.HugePageSize(name) == size {
			return limit.Value()
		}
	}
	return 0
}

// hugeTLBPrefix returns how the files of the hugetlb controller for a page size begin, such as hugetlb.2MB.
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

// mountHugePages mounts a hugetlbfs for an emptyDir. Its permissions are the same as mountMemory's.
func (v volumes) mountHugePages(path string, group int, e *corev1.EmptyDirVolumeSource) error {
	size, err := object.MediumPageSize(&v.pod.Spec, e.Medium)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(path, dirMode); err != nil {
		return err
	}
	options := fmt.Sprintf("mode=0777,pagesize=%d", size)
	if group >= 0 {
		options += fmt.Sprintf(",gid=%d", group)
	}
	if e.SizeLimit != nil && !e.SizeLimit.IsZero() {
		options += fmt.Sprintf(",size=%d", e.SizeLimit.Value())
	}
	if err := syscall.Mount("nodev", path, "hugetlbfs", syscall.MS_NOSUID|syscall.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount %s on %s: %w", object.HugePages(size), path, err)
	}
	if group >= 0 { // hugetlbfs drops this bit from its mode option
		return os.Chmod(path, publicDirMode|os.ModeSetgid)
	}
	return nil
}

// addDevices adds the host's GPUs and huge pages to its capacity.
func addDevices(capacity corev1.ResourceList, root string) {
	if gpus, _ := findGPUs(root); len(gpus) > 0 {
		capacity[object.GPU] = *resource.NewQuantity(int64(len(gpus)), resource.DecimalSI)
	}
	for size, bytes := range hugePagePools(root) {
		capacity[object.HugePages(size)] = *resource.NewQuantity(bytes, resource.BinarySI)
	}
}
