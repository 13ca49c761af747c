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

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// maxProbeOutput is how many bytes of a command's output an Event shows.
	maxProbeOutput = 10 << 10
	// engineCheckTimeout is how long to wait for the engine's response after a command has timed out. If the engine
	// responds, the command is hung; otherwise the engine is hung.
	engineCheckTimeout = 2 * time.Second
	// execStartTimeout is how long an engine may take to start a probe's command. As with containerd in Kubernetes,
	// this time does not count toward the probe's timeout.
	execStartTimeout = 30 * time.Second
)

// probeTarget is the container instance that a probe or a hook runs against.
type probeTarget struct {
	Container *corev1.Container
	ID        string // container ID, for exec probes
	IP        string // IP address of the Pod

	Options    dockeropts.ContainerOptions
	Env        []string // see runtime.Container
	HiddenEnv  []string
	ImageCheck *runtime.HealthCheck
}

// runNetworkProbe runs a handler that uses the network, once. It returns nil for success; a check that ctx cuts short
// has failed.
func runNetworkProbe(ctx context.Context, h corev1.ProbeHandler, t probeTarget) error {
	switch {
	case h.HTTPGet != nil:
		return runHTTPProbe(ctx, h.HTTPGet, t)
	case h.TCPSocket != nil:
		return runTCPProbe(ctx, h.TCPSocket, t)
	case h.GRPC != nil:
		return runGRPCProbe(ctx, h.GRPC, t)
	default:
		return errors.New("no handler is specified")
	}
}

// errConntrackFull means that the host cannot open a connection, so a failed probe proves nothing.
var errConntrackFull = errors.New("conntrack table is full")

// probeUnknown is an error that says nothing about the container: the engine is not responding, the host cannot open
// connections, or a backup has frozen the container.
type probeUnknown struct{ error }

func (u probeUnknown) Unwrap() error { return u.error }

// probeWarning is an error that counts as a success but is reported as a warning.
type probeWarning struct{ error }

// runExecProbe calls run and turns the command's outcome into a probe result.
func runExecProbe(ctx context.Context, rt runtime.Runtime, run func() (int, []byte, error)) error {
	code, output, err := run()
	if err != nil {
		timedOut := ctx.Err() != nil || errors.Is(err, runtime.ErrProbeTimeout)
		if timedOut && engineResponds(ctx, rt) {
			return cmp.Or(context.Cause(ctx), err) // the engine is responding, so the command is hung
		}
		return probeUnknown{err}
	}
	if code != 0 {
		return fmt.Errorf("%s", outputOrExitCode(output, code))
	}
	return nil
}

// engineResponds reports whether the engine responds. It works even if ctx is done.
func engineResponds(ctx context.Context, rt runtime.Runtime) bool {
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), engineCheckTimeout, runtime.ErrTimeout)
	defer cancel()
	_, err := rt.Info(ctx)
	return err == nil
}

// conntrackFull reports whether the conntrack table is full. The kernel then drops new connections, including the
// connections of probes. Such a probe failure must not restart a container.
func conntrackFull(rt runtime.Runtime) bool {
	table := rt.Conntrack()
	return table.Total > 0 && table.IsBelow(1)
}

// outputOrExitCode returns a command's output, or else its exit code.
func outputOrExitCode(output []byte, code int) string {
	if text := strings.TrimSpace(string(output[:min(len(output), maxProbeOutput)])); text != "" {
		return text
	}
	return fmt.Sprintf(messageProbeExitCode, code)
}

// resolvePort resolves a port's number or name.
func resolvePort(c *corev1.Container, p intstr.IntOrString) (int, error) {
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

// probeAddress returns host:port, with the Pod's address if host is "".
func probeAddress(host string, p intstr.IntOrString, t probeTarget) (string, error) {
	n, err := resolvePort(t.Container, p)
	if err != nil {
		return "", err
	}
	if host == "" {
		host = t.IP
	}
	return net.JoinHostPort(host, strconv.Itoa(n)), nil
}

func runTCPProbe(ctx context.Context, a *corev1.TCPSocketAction, t probeTarget) error {
	addr, err := probeAddress(a.Host, a.Port, t)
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
