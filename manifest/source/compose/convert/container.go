package convert

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// containerBuilder converts the keys of a service that concern only its own container.
type containerBuilder struct {
	*report
	*output
	*service
}

func (b containerBuilder) build() {
	b.container.Name, b.container.WorkingDir = b.name, b.WorkingDir
	b.container.TTY, b.container.Stdin = b.Tty, b.StdinOpen
	b.options.Plain, b.options.Init = true, ptr.Deref(b.Init, false)
	b.options.User, b.options.Groups = b.User, b.GroupAdd
	b.options.StopSignal, b.options.Domainname = b.StopSignal, b.DomainName
	if len(b.Sysctls) > 0 {
		b.options.Sysctls = b.Sysctls
	}
	b.origins["workingDir"] = b.key.Child("working_dir")
	b.setImage()
	b.setEnvironment()
	b.setSecurity()
	b.setResources()
	b.limitPreview()
	b.setDevices()
	b.setLogging()
	b.setLabels()
	b.setTmpfs()
}

func (b containerBuilder) setImage() {
	b.container.Image, b.origins["image"] = b.Image, b.key.Child("image")
	if b.isBuilt() {
		b.container.Image, b.container.ImagePullPolicy = b.imageOf(b.service, b.project.Name), corev1.PullIfNotPresent
		if b.PullPolicy == types.PullPolicyNever { // it counts while an upgrade defers the build
			b.container.ImagePullPolicy = corev1.PullNever
		}
		return
	}
	switch b.PullPolicy {
	case "", types.PullPolicyMissing, types.PullPolicyIfNotPresent:
		b.container.ImagePullPolicy = corev1.PullIfNotPresent
	case types.PullPolicyAlways:
		b.container.ImagePullPolicy = corev1.PullAlways
	case types.PullPolicyNever:
		b.container.ImagePullPolicy = corev1.PullNever
	default:
		b.container.ImagePullPolicy = corev1.PullIfNotPresent
		b.note(object.CodeNoEffect, b.key.Child("pull_policy"),
			"has no effect, so the image is pulled only if it is missing: to upgrade, run `mainstay update`")
	}
}

func (s *service) setTmpfs() {
	for _, entry := range s.Tmpfs {
		path, options, _ := strings.Cut(entry, ":")
		s.options.Tmpfs = withEntry(s.options.Tmpfs, path, options)
	}
	s.options.ShmSize = int64(s.ShmSize)
}

// optionKeys has the key of each Docker option that is not named like it.
var optionKeys = map[string]string{
	"cpuSet":            "cpuset",
	"cpuShares":         "cpu_shares",
	"deviceCgroupRules": "device_cgroup_rules",
	"deviceRequests":    "gpus",
	"groups":            "group_add",
	"healthCheck":       "healthcheck",
	"logMaxFiles":       "logging",
	"logMaxSize":        "logging",
	"memoryReservation": "mem_reservation",
	"memorySwap":        "memswap_limit",
	"memorySwappiness":  "mem_swappiness",
	"oomScoreAdj":       "oom_score_adj",
	"pidsLimit":         "pids_limit",
	"shmSize":           "shm_size",
	"stopSeconds":       "stop_grace_period",
	"stopSignal":        "stop_signal",
}

// optionKey returns the key that the annotation of a Docker option comes from.
func (s *service) optionKey(annotation string) project.Key {
	_, option, _ := strings.Cut(annotation, "/")
	if name := cmp.Or(optionKeys[option], option); s.written.Get(name) != nil {
		return s.key.Child(name)
	}
	return s.key
}

// seconds rounds a duration up to whole seconds. nil is 0.
func seconds(d *types.Duration) int32 {
	return clamp32(int64(math.Ceil(time.Duration(ptr.Deref(d, 0)).Seconds())))
}
