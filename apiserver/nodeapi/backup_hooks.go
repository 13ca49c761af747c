package nodeapi

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/backuphook"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// How long the commands in a claim's annotations may run. A dump reads a whole database.
const (
	hookTimeout = 10 * time.Minute
	dumpTimeout = 6 * time.Hour
)

// addHooks adds the Pods and the commands of a backup. A claim's own commands before and after replace Velero's.
func addHooks(view state.Reader, resp *nodeproto.VolumeTaskResponse) {
	key := volumes.ClaimOfTask(&resp.Task)
	var running []*corev1.Pod
	resp.OnlyNode = true
	for _, pod := range volumes.PodsUsing(view, key) {
		if pod.Spec.NodeName != resp.Task.Spec.Node {
			resp.OnlyNode = false
			continue
		}
		resp.Pods = append(resp.Pods, refOf(pod))
		if pod.Status.Phase == corev1.PodRunning {
			running = append(running, pod)
		}
	}
	claim, ok := state.Get[*corev1.PersistentVolumeClaim](view, key)
	if !ok || len(running) == 0 {
		return
	}
	resp.Hooks = claimHooks(claim, running)
	if len(resp.Hooks.Before)+len(resp.Hooks.After) > 0 {
		return
	}
	for _, pod := range running {
		if template := tables.DeclaredTemplate(view, pod); template != nil {
			resp.Hooks.Before = append(resp.Hooks.Before, veleroCommands(pod, template, backuphook.VeleroPreHook)...)
			resp.Hooks.After = append(resp.Hooks.After, veleroCommands(pod, template, backuphook.VeleroPostHook)...)
		}
	}
}

func refOf(pod *corev1.Pod) nodeproto.PodRef {
	return nodeproto.PodRef{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}
}

// claimHooks returns the commands in a claim's annotations. All run in one of the Pods.
func claimHooks(claim *corev1.PersistentVolumeClaim, pods []*corev1.Pod) (hooks nodeproto.BackupHooks) {
	container := claim.Annotations[object.BackupContainerAnnotation]
	pod := slices.MaxFunc(pods, func(a, b *corev1.Pod) int {
		return suitability(a, container) - suitability(b, container)
	})
	commands := func(annotation string, timeout time.Duration) []nodeproto.BackupCommand {
		command, err := backuphook.ClaimCommand(claim.Annotations[annotation])
		if err != nil { // it is not set: validation rejects all other errors
			return nil
		}
		return []nodeproto.BackupCommand{{
			Pod:       refOf(pod),
			Container: cmp.Or(container, mountingContainer(pod, claim.Name)),
			Command:   command,
			Timeout:   metav1.Duration{Duration: timeout},
		}}
	}
	hooks.Before = commands(object.BackupBeforeAnnotation, hookTimeout)
	hooks.After = commands(object.BackupAfterAnnotation, hookTimeout)
	if dump := commands(object.BackupDumpAnnotation, dumpTimeout); dump != nil {
		hooks.Dump = &dump[0]
		hooks.Dump.Command = withPipefail(hooks.Dump.Command)
	}
	return hooks
}

// pipefailScript runs the script $1 with the option pipefail, in the shell $0 if that has it. Debian's dash does not,
// but Debian always has bash, whose echo is like that of dash with xpg_echo. With neither, it exits with the code $2.
const pipefailScript = `"$0" -o pipefail -c : 2>/dev/null && exec "$0" -o pipefail -c "$1"
command -v bash >/dev/null && exec bash -O xpg_echo -o pipefail -c "$1"
exit "$2"`

// withPipefail makes a command of the form SHELL -c SCRIPT fail if any command of a pipe fails.
func withPipefail(command []string) []string {
	if len(command) != 3 || command[1] != "-c" {
		return command
	}
	shell, script := command[0], command[2]
	isShell := slices.Contains([]string{"sh", "ash", "bash", "dash"}, path.Base(shell))
	hasPipe := strings.Contains(strings.ReplaceAll(script, "||", ""), "|")
	if !isShell || !hasPipe {
		return command
	}
	return []string{shell, "-c", pipefailScript, shell, script, strconv.Itoa(nodeproto.ExitNoPipefail)}
}

// suitability ranks the Pods in which a claim's commands could run. A Job that shares the claim comes after a server.
func suitability(pod *corev1.Pod, container string) (rank int) {
	for _, isGood := range []bool{ // the most important first
		backuphook.HasContainer(&pod.Spec, container),
		!object.IsJobPod(pod),
		pod.DeletionTimestamp == nil,
		podstatus.PodReady(pod),
	} {
		if rank *= 2; isGood {
			rank++
		}
	}
	return rank
}

// mountingContainer returns the first container that mounts a claim, or else the first container.
func mountingContainer(pod *corev1.Pod, claim string) string {
	first := ""
	for _, c := range pod.Spec.Containers {
		first = cmp.Or(first, c.Name)
		for volume, name := range provision.Claims(pod) {
			mounts := func(m corev1.VolumeMount) bool { return m.Name == volume }
			if name == claim && slices.ContainsFunc(c.VolumeMounts, mounts) {
				return c.Name
			}
		}
	}
	return first
}

func veleroCommands(pod *corev1.Pod, template *corev1.PodTemplateSpec, prefix string) []nodeproto.BackupCommand {
	hook, _ := backuphook.VeleroHook(template, prefix) // package check has reported the errors
	if hook == nil {
		return nil
	}
	return []nodeproto.BackupCommand{{
		Pod:         refOf(pod),
		Container:   hook.Container,
		Command:     hook.Command,
		Timeout:     metav1.Duration{Duration: hook.Timeout},
		IgnoreError: hook.IgnoreError,
	}}
}
