package docker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/container"
)

func TestP18OOMKillEndsOnlyOneProcessOfAPlainContainer(t *testing.T) {
	lister := podLister{root: t.TempDir()}
	setting := lister.root + "/sys/fs/cgroup/abc/memory.oom.group"
	for path, text := range map[string]string{lister.root + "/proc/7/cgroup": "0::/abc", setting: ""} {
		check(t, os.MkdirAll(filepath.Dir(path), 0o700))
		check(t, os.WriteFile(path, []byte(text), 0o600))
	}
	running := &container.ContainerJSONBase{ID: "abc", State: &container.State{Running: true, Pid: 7}}
	running.HostConfig = &container.HostConfig{}
	for plain, want := range map[string]string{"true": "0", "false": "1"} {
		p := pod("db")
		p.Annotations = map[string]string{"main.docker.mainstay.dev/plain": plain}
		lister.applyCgroupLimits(&container.InspectResponse{ContainerJSONBase: running}, p, &p.Spec.Containers[0])
		if got, _ := os.ReadFile(setting); string(got) != want {
			t.Errorf("plain=%s: memory.oom.group = %q, want %s", plain, got, want)
		}
	}
}
