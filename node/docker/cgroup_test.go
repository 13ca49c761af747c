package docker

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// These tests use directory trees in place of the kernel's files, so that they cover both versions of control groups.

// inspectedAs returns the inspection of a running container with the ID abc and the process 7.
func inspectedAs() *container.InspectResponse {
	state := &container.State{Running: true, Pid: 7}
	return &container.InspectResponse{ContainerJSONBase: &container.ContainerJSONBase{ID: "abc", State: state}}
}

func TestControlGroupsGetWhatTheEngineCannotSet(t *testing.T) {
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
				files[filepath.Join(cgroups, tc.dir, file)] = untouched
			}
			r := &Runtime{config: Config{Root: tree(t, files), Log: slog.New(slog.NewTextHandler(t.Output(), nil))}}
			limits := corev1.ResourceList{"hugepages-2Mi": resource.MustParse("4Mi")}
			r.tune(inspectedAs(), &corev1.Container{Resources: corev1.ResourceRequirements{Limits: limits}})
			for file, want := range tc.want {
				got, err := os.ReadFile(filepath.Join(r.config.Root, cgroups, tc.dir, file))
				if err != nil || string(got) != want {
					t.Errorf("%s = %q (%v), want %q", file, got, err, want)
				}
			}
		})
	}
}

func TestALimitBelowTheMemoryInUseIsRefused(t *testing.T) {
	group := controlGroupOf(tree(t, map[string]string{
		"proc/7/cgroup":                        "0::/docker/abc\n",
		cgroups + "/docker/abc/memory.current": "1000\n",
		cgroups + "/docker/abc/memory.stat":    "anon 600\nfile 400\ninactive_file 300\nactive_file 100\n",
	}), inspectedAs())
	for limit, refused := range map[int64]bool{0: false, 599: true, 600: false} {
		if err := checkMemoryUse(group, limit); (err != nil) != refused {
			t.Errorf("limit %d: error = %v", limit, err)
		}
	}
}
