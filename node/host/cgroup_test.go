package host

import (
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// These tests use directory trees in place of the kernel's files, so that they cover both versions of cgroups.

func TestCgroupLimitsAreApplied(t *testing.T) {
	const untouched = "max\n"
	for name, tc := range map[string]struct {
		groups, dir string
		want        map[string]string
	}{
		"version 2": {
			groups: "0::/system.slice/docker-abc.scope/init\n",
			dir:    "system.slice/docker-abc.scope",
			want: map[string]string{
				"memory.oom.group":     "1",
				"hugetlb.2MB.max":      "4194304",
				"hugetlb.2MB.rsvd.max": "4194304",
				"hugetlb.1GB.max":      untouched,
				"hugetlb.1GB.rsvd.max": "0",
			},
		},
		"version 1": {
			groups: "5:hugetlb:/docker/abc\n4:memory:/docker/abc\n0::/docker/abc\n",
			dir:    "hugetlb/docker/abc",
			want: map[string]string{
				"hugetlb.2MB.limit_in_bytes":      "4194304",
				"hugetlb.2MB.rsvd.limit_in_bytes": "4194304",
				"hugetlb.1GB.limit_in_bytes":      untouched,
				"hugetlb.1GB.rsvd.limit_in_bytes": "0",
			},
		},
		"the pid was reused": {
			groups: "0::/system.slice/sshd.service\n",
			dir:    "system.slice/sshd.service",
			want:   map[string]string{"memory.oom.group": untouched},
		},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{
				"proc/7/cgroup": tc.groups,
				hugePagesDir + "/hugepages-2048kB/nr_hugepages":    "512\n",
				hugePagesDir + "/hugepages-1048576kB/nr_hugepages": "2\n",
			}
			for file := range tc.want {
				files[filepath.Join(cgroupRoot, tc.dir, file)] = untouched
			}
			root := fileTree(t, files)
			limits := corev1.ResourceList{"hugepages-2Mi": resource.MustParse("4Mi")}
			spec := &corev1.Container{Resources: corev1.ResourceRequirements{Limits: limits}}
			check(t, ApplyCgroupLimits(root, FindCgroup(root, "abc", 7), spec, KillContainer))
			for file, want := range tc.want {
				got, err := os.ReadFile(filepath.Join(root, cgroupRoot, tc.dir, file))
				if err != nil || string(got) != want {
					t.Errorf("%s = %q (%v), want %q", file, got, err, want)
				}
			}
		})
	}
}

func TestMemoryLimitBelowUsageIsRejected(t *testing.T) {
	group := FindCgroup(fileTree(t, map[string]string{
		"proc/7/cgroup": "0::/docker/abc\n",
		cgroupRoot + "/docker/abc/memory.current": "1000\n",
		cgroupRoot + "/docker/abc/memory.stat":    "anon 600\nfile 400\ninactive_file 300\nactive_file 100\n",
	}), "abc", 7)
	for limit, refused := range map[int64]bool{0: false, 599: true, 600: false} {
		if err := CheckMemoryLimit(group, limit); (err != nil) != refused {
			t.Errorf("limit %d: error = %v", limit, err)
		}
	}
}

func TestCPUWeightIsProportionalToShares(t *testing.T) {
	const converted = "39\n" // by runc 1.2, from 1024 shares
	for shares, want := range map[int64]string{0: converted, 2: "1", 1024: "100", 1536: "150", 262144: "10000"} {
		file := filepath.Join(cgroupRoot, "docker-abc.scope", "cpu.weight")
		root := fileTree(t, map[string]string{"proc/7/cgroup": "0::/docker-abc.scope\n", file: converted})
		check(t, SetCPUWeight(FindCgroup(root, "abc", 7), shares))
		if got, err := os.ReadFile(filepath.Join(root, file)); string(got) != want {
			t.Errorf("weight for %d shares = %q, %v; want %q", shares, got, err, want)
		}
	}
}
