package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	kubeprobe "k8s.io/kubernetes/pkg/probe"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// maxProbeOutput is how many bytes of a command's output an Event shows.
	maxProbeOutput = 10 << 10
	// answerTimeout is how long to wait for the engine's answer after a command has timed out. If it answers, the
	// command hangs; if not, the engine does.
	answerTimeout = 2 * time.Second
	// execStart is how long an engine may take to start a probe's command. As with containerd in Kubernetes, that is
	// not part of the probe's timeout.
	execStart = 30 * time.Second
)

// target is the attempt that a probe or a hook is about.
type target struct {
	Container *corev1.Container
	ID        string // of the attempt, for exec
	IP        string // of the Pod
}

// check runs a handler that uses the network, once. It returns nil for success; a check that ctx cuts short has failed.
func check(ctx context.Context, h corev1.ProbeHandler, t target) error {
	switch {
	case h.HTTPGet != nil:
		return checkHTTP(ctx, h.HTTPGet, t)
	case h.TCPSocket != nil:
		return checkTCP(ctx, h.TCPSocket, t)
	case h.GRPC != nil:
		return checkGRPC(ctx, h.GRPC, t)
	default:
		return errors.New("there is no handler")
	}
}

// errEngineSilent is the cause when a call to a hung engine times out.
var errEngineSilent = errors.New("the container engine does not answer")

// errDeaf means that the host cannot open a connection, so a failed probe proves nothing.
var errDeaf = errors.New("the kernel's table of connections is full")

// undecided is an error that says nothing about the container: the engine does not answer, or the host cannot open
// connections.
type undecided struct{ error }

func (u undecided) Unwrap() error { return u.error }

// doubtful is an error that counts as a success but is reported as a warning.
type doubtful struct{ error }

// checkExec calls run and turns the command's outcome into a probe result.
func checkExec(ctx context.Context, rt runtime.Runtime, run func() (int, []byte, error)) error {
	code, output, err := run()
	if err != nil {
		late := ctx.Err() != nil || errors.Is(err, runtime.ErrProbeTimeout)
		if late && answers(ctx, rt) {
			return cmp.Or(context.Cause(ctx), err) // the engine answers, so the command hangs
		}
		return undecided{err}
	}
	if code != 0 {
		return fmt.Errorf("%s", orCode(output, code))
	}
	return nil
}

// answers reports whether the engine answers. It works even if ctx has ended.
func answers(ctx context.Context, rt runtime.Runtime) bool {
	_, err := ask(ctx, rt)
	return err == nil
}

// ask asks the engine about itself, even if ctx has ended.
func ask(ctx context.Context, rt runtime.Runtime) (runtime.Info, error) {
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), answerTimeout, errEngineSilent)
	defer cancel()
	return rt.Info(ctx)
}

// deaf reports whether the conntrack table is full, so that the kernel drops new connections, including those of
// probes. That must not cause a container restart.
func deaf(ctx context.Context, rt runtime.Runtime) bool {
	info, err := ask(ctx, rt)
	return err == nil && info.Room.Connections.All > 0 && below(info.Room.Connections, 1)
}

// orCode returns a command's output, or else its exit code.
func orCode(output []byte, code int) string {
	if text := strings.TrimSpace(string(output[:min(len(output), maxProbeOutput)])); text != "" {
		return text
	}
	return fmt.Sprintf("command exited with %d", code)
}

// port resolves a port's number or name.
func port(c *corev1.Container, p intstr.IntOrString) (int, error) {
	n := p.IntValue()
	if p.Type == intstr.String {
		for i := range c.Ports {
			if c.Ports[i].Name == p.StrVal {
				return int(c.Ports[i].ContainerPort), nil
			}
		}
	}
	if n < 1 || n > 65535 {
		return 0, fmt.Errorf("container %s has no port %s", c.Name, p.String())
	}
	return n, nil
}

// address returns host:port, with the Pod's address if host is "".
func address(host string, p intstr.IntOrString, t target) (string, error) {
	n, err := port(t.Container, p)
	if err != nil {
		return "", err
	}
	if host == "" {
		host = t.IP
	}
	return net.JoinHostPort(host, strconv.Itoa(n)), nil
}

func checkTCP(ctx context.Context, a *corev1.TCPSocketAction, t target) error {
	addr, err := address(a.Host, a.Port, t)
	if err != nil {
		return err
	}
	conn, err := kubeprobe.ProbeDialer().DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// probeTimeout returns how long one check may take.
func probeTimeout(p *corev1.Probe) time.Duration {
	return time.Duration(max(1, p.TimeoutSeconds)) * time.Second
}
