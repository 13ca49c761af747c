package convert

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// setContainer converts the keys of a service that concern only its own container.
func (c *converter) setContainer(s *service) {
	s.container.Name, s.container.WorkingDir = s.name, s.WorkingDir
	s.container.TTY, s.container.Stdin = s.Tty, s.StdinOpen
	s.options.Plain, s.options.Init = true, ptr.Deref(s.Init, false)
	s.options.User, s.options.Groups = s.User, s.GroupAdd
	s.options.StopSignal, s.options.Domainname = s.StopSignal, s.DomainName
	if len(s.Sysctls) > 0 {
		s.options.Sysctls = s.Sysctls
	}
	s.origins["workingDir"] = s.key.Child("working_dir")
	c.setImage(s)
	c.setEnvironment(s)
	c.setSecurity(s)
	c.setResources(s)
	c.setDevices(s)
	c.setLogging(s)
	c.setLabels(s)
	s.setTmpfs()
}

func (c *converter) setImage(s *service) {
	s.container.Image, s.origins["image"] = s.Image, s.key.Child("image")
	switch {
	case s.Build != nil && s.Image == "":
		c.refuse(object.CodeUnsupportedField, s.key.Child("build"), "Mainstay does not build images: add an image "+
			"such as registry.example.com/%s:1.0, and publish it with `docker compose build --push`", s.name)
		c.Problems[len(c.Problems)-1].Subject = "build " + s.Name
		s.container.Image = s.name // one mistake is one problem
	case s.Build != nil:
		c.note(object.CodeNoEffect, s.key.Child("build"), "has no effect, because Mainstay does not build images: "+
			"publish the image with `docker compose build --push`")
	}
	switch s.PullPolicy {
	case "", types.PullPolicyMissing, types.PullPolicyIfNotPresent:
		s.container.ImagePullPolicy = corev1.PullIfNotPresent
	case types.PullPolicyAlways:
		s.container.ImagePullPolicy = corev1.PullAlways
	case types.PullPolicyNever:
		s.container.ImagePullPolicy = corev1.PullNever
	default:
		s.container.ImagePullPolicy = corev1.PullIfNotPresent
		c.note(object.CodeNoEffect, s.key.Child("pull_policy"),
			"has no effect, so the image is pulled only if it is missing: to upgrade, change its tag")
	}
}

func (s *service) setTmpfs() {
	for _, entry := range s.Tmpfs {
		if s.options.Tmpfs == nil {
			s.options.Tmpfs = map[string]string{}
		}
		path, options, _ := strings.Cut(entry, ":")
		s.options.Tmpfs[path] = options
	}
	s.options.ShmSize = max(s.options.ShmSize, int64(s.ShmSize))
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
