package docker

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	terminationDir = "termination" // in the directory of a Pod
	defaultMessage = "/dev/termination-log"
)

// Limits for termination messages, the same as in Kubernetes.
const (
	maxMessage          = 4096
	maxFallbackMessage  = 2048
	fallbackMessageTail = 80 // lines
)

// terminationFile creates the file for an attempt's termination message and returns its mount.
func (v volumes) terminationFile(cfg runtime.ContainerConfig) (mount.Mount, error) {
	path := terminationPath(v.dir, cfg.Container.Name, cfg.Attempt)
	if err := os.MkdirAll(filepath.Dir(path), dirMode); err != nil {
		return mount.Mount{}, err
	}
	target := cfg.Container.TerminationMessagePath
	if target == "" {
		target = defaultMessage
	}
	return mount.Mount{Type: mount.TypeBind, Source: path, Target: inContainerRoot(target)}, createFile(path, 0o666)
}

func terminationPath(podDir, container string, attempt int) string {
	return filepath.Join(podDir, terminationDir, fmt.Sprintf("%s-%d", container, attempt))
}

// terminationMessage returns what an exited container wrote to its terminationMessagePath. If that is empty and the
// container's terminationMessagePolicy asks for it, it returns the end of the log instead.
func (r *Runtime) terminationMessage(
	ctx context.Context, containerID string, id identity, p *corev1.Pod, exitCode int,
) string {
	dir, err := r.podDir(string(id.uid))
	if err != nil {
		return ""
	}
	if message := readHead(terminationPath(dir, id.container, id.attempt), maxMessage); message != "" {
		return message
	}
	spec := containerOf(p, id.container)
	if spec == nil || exitCode == 0 || spec.TerminationMessagePolicy != corev1.TerminationMessageFallbackToLogsOnError {
		return ""
	}
	ctx, cancel := within(ctx, readTimeout, "logs of container "+containerID)
	defer cancel()
	stream, err := r.Logs(ctx, containerID, runtime.LogOptions{Tail: ptr.To(fallbackMessageTail)})
	if err != nil {
		return ""
	}
	defer stream.Close()
	last := tailBuffer{limit: maxFallbackMessage}
	_, _ = io.Copy(&last, stream) // partial output is better than nothing
	return string(last.text)
}

// tailBuffer keeps the last bytes written to it.
type tailBuffer struct {
	text  []byte
	limit int
}

func (b *tailBuffer) Write(p []byte) (int, error) {
	b.text = append(b.text, p...)
	b.text = append(b.text[:0], b.text[max(0, len(b.text)-b.limit):]...)
	return len(p), nil
}

// readHead returns the first bytes of a file, or "" if it cannot be read. The container controls the content, but it
// cannot replace the file by a link or a device, because the file is mounted there.
func readHead(path string, limit int64) string {
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return ""
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, limit))
	return string(head)
}
