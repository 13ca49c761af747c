package kube

import (
	"os"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// optionErrors validates a Pod whose container app has the options, written as OPTION=VALUE or as KEY=VALUE.
func optionErrors(change func(*corev1.PodSpec), options ...string) (messages []string) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "p", Namespace: "n", Annotations: map[string]string{}}}
	pod.Spec.Containers = []corev1.Container{{Name: "app", Image: "app:1", Env: []corev1.EnvVar{{Name: "A"}}}}
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("64Mi")}
	for _, option := range options {
		key, value, _ := strings.Cut(option, "=")
		if !strings.Contains(key, "/") {
			key = dockeropts.ContainerOptionKey("app", key)
		}
		pod.Annotations[key] = value
	}
	if change != nil {
		change(&pod.Spec)
	}
	Default(pod)
	for _, err := range Validate(pod) {
		messages = append(messages, Message("Pod", err))
	}
	return messages
}

func TestValidDockerOptionsPass(t *testing.T) {
	got := optionErrors(nil, "plain=true", "init=true", "user=www-data:1000", `groups=["video","44"]`,
		"noEntrypoint=true", `hiddenEnv=["A"]`, "restart=on-failure:3", "oneShot=true", "stopSignal=sigrtmin+3",
		"stopSeconds=0", "healthCheck={}", `tmpfs={"/run":"","/tmp":"exec,size=64m"}`, "shmSize=1024",
		`devices=[{"host":"/dev/dri"},{"host":"nvidia.com/gpu=all"}]`, `deviceCgroupRules=["c 189:* rmw"]`,
		`deviceRequests=[{}]`, `sysctls={"net.ipv4.ip_forward":"1","kernel.shmmax":"1"}`, "domainname=example.com",
		`ulimits={"memlock":{"soft":-1,"hard":-1},"nofile":{"soft":1,"hard":-1}}`, "pidsLimit=-1", "memorySwap=-1",
		"memoryReservation=33554432", "memorySwappiness=0", "cpuShares=512", "cpuSet=0-1,3", "oomScoreAdj=-500",
		"logMaxSize=1000", "logMaxFiles=1", "docker.mainstay.dev/hostname=My_Host")
	if len(got) > 0 {
		t.Error(got)
	}
}

func TestInvalidDockerOptionsAreExplained(t *testing.T) {
	for option, want := range map[string]string{
		"ulimit={}":                           "is not a Docker option: did you mean ulimits?",
		"ap.docker.mainstay.dev/init=true":    "names no container of the Pod: did you mean app?",
		"docker.mainstay.dev/init=true":       "write CONTAINER.docker.mainstay.dev/init",
		"hostname=a":                          "write docker.mainstay.dev/hostname",
		"docker.mainstay.dev/hostname=a b":    "at most 64 letters",
		"init=yes":                            "must be one JSON value",
		"init=true false":                     "must be one JSON value",
		"init=1":                              "must be true or false",
		`healthCheck={"retries":"3"}`:         "retries must be a whole number",
		`healthCheck={"test":1}`:              `unknown field "test"`,
		`healthCheck={"retries":-1}`:          "negative",
		"user=":                               "USER or USER:GROUP",
		"user=a:b:c":                          "USER or USER:GROUP",
		`groups=[""]`:                         "groups by name",
		`hiddenEnv=["B"]`:                     "names from the container's env",
		"restart=always":                      "no, on-failure or",
		"restart=on-failure:-1":               "no, on-failure or",
		"oneShot=true":                        "needs the option restart",
		"awaitReady=true":                     "sidecar",
		"stopSignal=SIGFOO":                   "must be a signal",
		"stopSignal=65":                       "must be a signal",
		"stopSeconds=31":                      "terminationGracePeriodSeconds",
		`tmpfs={"tmp":""}`:                    "absolute paths",
		`tmpfs={"/tmp":"rbind"}`:              "unknown mount option",
		`devices=[{"host":"sda"}]`:            "absolute paths",
		`deviceCgroupRules=["c 1"]`:           "rules such as",
		`sysctls={"vm.max_map_count":"1"}`:    "whole host",
		`ulimits={"nofiles":{}}`:              "did you mean nofile?",
		`ulimits={"core":{"soft":-1}}`:        "at most the hard limit",
		"memorySwap=1024":                     "at least that limit",
		"memoryReservation=134217728":         "at most the memory limit",
		"cpuShares=1":                         "between 2 and",
		"cpuSet=all":                          "must list CPUs",
		"oomScoreAdj=1001":                    "between -1000 and 1000",
		`deviceRequests=[{"count":-2}]`:       "a count or IDs",
		`labels={"mainstay.dev/attempt":"1"}`: "must not have a label of mainstay.dev",
		"logMaxFiles=0":                       "between 1 and",
	} {
		if got := optionErrors(nil, option); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%s: %q, want %q", option, got, want)
		}
	}
}

func TestDockerOptionsCannotOverrideTheSpec(t *testing.T) {
	security := func(s corev1.PodSecurityContext) func(*corev1.PodSpec) {
		return func(spec *corev1.PodSpec) { spec.SecurityContext = &s }
	}
	nonRoot := security(corev1.PodSecurityContext{RunAsNonRoot: new(true)})
	for option, change := range map[string]func(*corev1.PodSpec){
		"user=0":                             security(corev1.PodSecurityContext{RunAsUser: new(int64(1))}),
		"user=00":                            nonRoot,
		"user=admin":                         nonRoot,
		"restart=no":                         func(s *corev1.PodSpec) { s.RestartPolicy = corev1.RestartPolicyNever },
		"noEntrypoint=true":                  func(s *corev1.PodSpec) { s.Containers[0].Command = []string{"a"} },
		`sysctls={"net.core.somaxconn":"1"}`: func(s *corev1.PodSpec) { s.HostNetwork = true },
	} {
		if got, alone := optionErrors(change, option), optionErrors(nil, option); len(got) != 1 || len(alone) != 0 {
			t.Errorf("%s: %q, and by itself %q", option, got, alone)
		}
	}
	if got := optionErrors(nonRoot, "user=1000:staff"); len(got) > 0 {
		t.Error(got)
	}
}

func TestDockerOptionsBelongInTheTemplate(t *testing.T) {
	d := &appsv1.Deployment{}
	d.Annotations = map[string]string{dockeropts.ContainerOptionKey("app", "init"): "true"}
	d.Spec.Template.Labels = d.Annotations
	d.Spec.Template.Annotations = map[string]string{dockeropts.PodOptionKey("nothing"): ""}
	errs := strictDeployment(d)
	if len(errs) != 3 || errs[0].Detail != misplacedOptionAdvice || errs[1].Detail != misplacedOptionAdvice {
		t.Error(errs)
	}
}

func TestEveryDockerOptionIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/docker-options.md")
	if err != nil {
		t.Fatal(err)
	}
	names := slices.Concat(dockeropts.OptionNames[dockeropts.PodOptions](),
		dockeropts.OptionNames[dockeropts.ContainerOptions]())
	for _, name := range names {
		if !strings.Contains(string(page), "| `"+name+"` |") {
			t.Errorf("docker-options.md has no row for %s", name)
		}
	}
}
