package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	goruntime "runtime"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// DialPod implements runtime.Sessions.
func (r *Runtime) DialPod(ctx context.Context, uid types.UID, port uint16) (net.Conn, error) {
	sandbox, err := r.runningSandbox(ctx, uid)
	if err != nil {
		return nil, err
	}
	if sandbox.HostConfig.NetworkMode.IsHost() {
		return dialLoopback(ctx, port)
	}
	ns, err := openNetNS(sandbox.ID, sandbox.State.Pid)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	var conn net.Conn
	done := make(chan struct{})
	go func() {
		defer close(done)
		conn, err = dialIn(ctx, ns, port)
	}()
	<-done
	return conn, err
}

// runningSandbox inspects the sandbox of a Pod. It fails if none is running.
func (r *Runtime) runningSandbox(ctx context.Context, uid types.UID) (container.InspectResponse, error) {
	list, err := r.list(ctx, labelUID+"="+string(uid), labelContainer+"="+sandboxName)
	if err != nil {
		return container.InspectResponse{}, err
	}
	for _, c := range list {
		if stateOf(string(c.State)) == runtime.Running {
			return r.inspect(ctx, c.ID)
		}
	}
	return container.InspectResponse{}, errors.New("the Pod is not running")
}

// dialIn dials in a network namespace. It needs a goroutine of its own: if the thread cannot return to the agent's
// namespace, it stays locked, so that it ends with the goroutine.
func dialIn(ctx context.Context, ns *os.File, port uint16) (net.Conn, error) {
	goruntime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer own.Close()
	if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, fmt.Errorf("enter the Pod's network namespace: %w", err)
	}
	conn, err := dialLoopback(ctx, port)
	if unix.Setns(int(own.Fd()), unix.CLONE_NEWNET) == nil {
		goruntime.UnlockOSThread()
	}
	return conn, err
}

// dialLoopback tries IPv4 and then IPv6. It dials addresses, because a name would be dialed on other threads, which are
// in the agent's namespace.
func dialLoopback(ctx context.Context, port uint16) (net.Conn, error) {
	dialer := net.Dialer{Timeout: readTimeout}
	conn, err := dialer.DialContext(ctx, "tcp4", fmt.Sprintf("127.0.0.1:%d", port))
	if err == nil {
		return conn, nil
	}
	if conn, err := dialer.DialContext(ctx, "tcp6", fmt.Sprintf("[::1]:%d", port)); err == nil {
		return conn, nil
	}
	return nil, err
}
