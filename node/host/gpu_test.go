package host

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

func TestCapacityIncludesGPUsAndHugePages(t *testing.T) {
	capacity := corev1.ResourceList{}
	AddDevices(capacity, t.TempDir())
	AddDevices(capacity, hostWithGPUs(t))
	AddDevices(capacity, fileTree(t, map[string]string{
		hugePagesDir + "/hugepages-2048kB/nr_hugepages":    "512\n",
		hugePagesDir + "/hugepages-1048576kB/nr_hugepages": "0\n",
	}))
	want := corev1.ResourceList{podspec.GPU: resource.MustParse("4"), "hugepages-2Mi": resource.MustParse("1Gi")}
	if diff := cmp.Diff(want, capacity); diff != "" {
		t.Errorf("capacity (-want +got):\n%s", diff)
	}
}

// hostWithGPUs returns a root with the usable GPUs GPU-0 to GPU-3, and two that cannot be used.
func hostWithGPUs(t *testing.T) string {
	files := map[string]string{}
	for i, uuid := range []string{"GPU-0", "GPU-1", "GPU-????????", "GPU-2", "GPU-excluded", "GPU-3"} {
		excluded := "No"
		if uuid == "GPU-excluded" {
			excluded = "Yes"
		}
		const format = "Model: \t\t NVIDIA L4\nGPU UUID: \t %s\nBus Location: \t 0000:0%d:00.0\nGPU Excluded:\t %s\n"
		files[fmt.Sprintf("%s/0000:0%d:00.0/information", nvidiaGPUsDir, i)] = fmt.Sprintf(format, uuid, i, excluded)
	}
	return fileTree(t, files)
}
