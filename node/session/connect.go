package session

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// connectTimeout is shorter than the server's timeout for the agent's response, so that the caller learns which port
// does not respond.
const connectTimeout = 10 * time.Second

// serveConnect serves nodeproto.SessionConnect. Unlike port-forward, it dials the Pod's address: a server that listens
// only on the Pod's loopback interface, often behind an authenticating sidecar, stays unreachable.
func serveConnect(w http.ResponseWriter, req request) error {
	address, err := podAddress(req.pod, req.URL.Query().Get("port"))
	if err != nil {
		return err
	}
	return connect(w, req.Request, "pod "+req.pod.Name, address)
}

// ServeRelay serves nodeproto.PathRelay, whose address is the path value "address". Only servers may use it.
func ServeRelay(w http.ResponseWriter, r *http.Request) {
	address, err := netip.ParseAddrPort(r.PathValue("address"))
	if err == nil {
		err = connect(w, r, "the agent", address)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}
}

// connect upgrades a request to a TCP connection with an address. name says who is there.
func connect(w http.ResponseWriter, req *http.Request, name string, address netip.AddrPort) error {
	dialer := net.Dialer{Timeout: connectTimeout}
	target, err := dialer.DialContext(req.Context(), "tcp", address.String())
	if err != nil {
		return apierrors.NewServiceUnavailable(fmt.Sprintf("%s cannot be reached: %v", name, err))
	}
	defer target.Close()
	server, buffers, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer server.Close()
	defer context.AfterFunc(req.Context(), func() { _ = server.Close() })()
	// From here on, an error only means that one side has disconnected, as happens at the end of every connection.
	_, _ = io.WriteString(server,
		"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+nodeproto.ConnectProtocol+"\r\n\r\n")
	var output sync.WaitGroup
	output.Go(func() {
		_, _ = io.Copy(server, target)
		if half, ok := server.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
	})
	_, _ = io.Copy(target, buffers.Reader)
	_ = target.Close()
	_ = server.Close()
	output.Wait()
	return nil
}

// podAddress returns the address of a port that belongs to a running Pod.
func podAddress(pod *corev1.Pod, port string) (netip.AddrPort, error) {
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return netip.AddrPort{}, apierrors.NewBadRequest(fmt.Sprintf("%q is not a port", port))
	}
	address, err := netip.ParseAddr(pod.Status.PodIP)
	if err != nil || !hasRunningContainer(pod) { // a stopped Pod's address may have been reassigned
		return netip.AddrPort{}, apierrors.NewServiceUnavailable(fmt.Sprintf("pod %s is not running", pod.Name))
	}
	if pod.Spec.HostNetwork && !declaresPort(pod, int32(number)) {
		const why = "pod %s shares its node's network, and does not declare port %d: add it to a container's ports"
		return netip.AddrPort{}, apierrors.NewBadRequest(fmt.Sprintf(why, pod.Name, number))
	}
	return netip.AddrPortFrom(address, uint16(number)), nil
}

func hasRunningContainer(pod *corev1.Pod) bool {
	all := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return slices.ContainsFunc(all, func(s corev1.ContainerStatus) bool { return s.State.Running != nil })
}

func declaresPort(pod *corev1.Pod, number int32) bool {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, p := range c.Ports {
			if p.ContainerPort == number && (p.Protocol == "" || p.Protocol == corev1.ProtocolTCP) {
				return true
			}
		}
	}
	return false
}
