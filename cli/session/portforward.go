package session

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// forwardOptions are the flags of `port-forward`.
type forwardOptions struct {
	client.Connection
	addresses []string
}

func PortForwardCommand() *cobra.Command {
	o := &forwardOptions{}
	cmd := &cobra.Command{
		Use:   "port-forward NAME [LOCAL:]PORT...",
		Short: "Forward local ports to a Pod",
		Long: `Forward local TCP ports to a Pod until interrupted. This requires permission for pods/portforward,
except for root on a server.

The Pod is selected as in "mainstay logs". PORT is the number or name of a Pod port or, with
service/NAME, of a Service port. LOCAL defaults to the same number. Use ":PORT" to listen on a
random free port.`,
		Example: `  # Forward local port 5432 to the same port of a Pod
  mainstay port-forward db-0 5432

  # Forward local port 8080 to port 80 of a Deployment's Pod
  mainstay port-forward deploy/web 8080:80

  # Forward a random local port to a named port of a Service
  mainstay port-forward service/web :http`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return command.UsageError(cmd,
					errors.New("a Pod and a port are required: `mainstay port-forward POD 8080:80`"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], args[1:]) },
	}
	o.AddFlags(cmd)
	o.AddNamespace(cmd)
	cmd.Flags().StringSliceVar(&o.addresses, "address", []string{"localhost"},
		"`ADDRESS` to listen on; can be repeated or comma-separated")
	return cmd
}

func (o *forwardOptions) run(cmd *cobra.Command, target string, ports []string) error {
	ctx := cmd.Context()
	c, err := o.OpenForSession(ctx)
	if err != nil {
		return err
	}
	if target, _, err = lookup.ResolvePods(ctx, c, target); err != nil {
		return err
	}
	pod, err := lookup.SessionPod(ctx, c, target, "portforward")
	if err != nil {
		return err
	}
	service, err := serviceOf(ctx, c, target)
	if err != nil {
		return err
	}
	for i := range ports {
		if ports[i], err = ResolvePort(ports[i], service, pod); err != nil {
			return err
		}
	}
	return o.forward(cmd, c, pod, ports)
}

// forward forwards ports, each given as LOCAL:NUMBER, until the command is interrupted or the session ends.
func (o *forwardOptions) forward(cmd *cobra.Command, c *client.Client, pod *corev1.Pod, ports []string) error {
	ctx := cmd.Context()
	address := c.SessionURL(pod, "portforward")
	dialer, err := portforward.NewSPDYOverWebsocketDialerForStreaming(address, c.SessionConfig())
	if err != nil {
		return c.SessionError(ctx, pod, "portforward", err)
	}
	session := &forwardSession{dialer: dialer}
	forwarder, err := portforward.NewOnAddressesForStreaming(session, o.addresses, ports, ctx.Done(), nil,
		cmd.OutOrStdout(), cmd.ErrOrStderr())
	if err == nil {
		err = forwarder.ForwardPorts()
	}
	if errors.Is(err, portforward.ErrLostConnectionToPod) {
		agentError := session.agentError.Load()
		if agentError == nil {
			return fmt.Errorf("the session in pod %s was disconnected: %w",
				pod.Name, c.DisconnectReason(ctx, pod, "portforward"))
		}
		_, reason, _ := strings.Cut(*agentError, string(pod.UID)+": ") // strip the prefix that names the Pod
		err = errors.New(cmp.Or(reason, *agentError))
	}
	return c.SessionError(ctx, pod, "portforward", cmp.Or(session.dialErr, err))
}

// serviceOf returns the Service that target names, or nil if it names something else.
func serviceOf(ctx context.Context, c *client.Client, target string) (*corev1.Service, error) {
	t, err := lookup.ParsePodSource(target)
	if err != nil || t.Kind.Kind != "Service" {
		return nil, err
	}
	service, err := client.Get[*corev1.Service](ctx, c, c.Namespace, t.Names[0])
	if err == nil && len(service.Spec.Ports) == 0 {
		return nil, nil // it leads to every port of its Pods, as for a Compose service
	}
	return service, err
}

// ResolvePort turns [LOCAL:]PORT into LOCAL:NUMBER, with the number of the Pod's port. service may be nil.
func ResolvePort(arg string, service *corev1.Service, pod *corev1.Pod) (string, error) {
	local, remote, hasLocal := strings.Cut(arg, ":")
	if !hasLocal {
		remote = arg
	}
	port := intstr.Parse(remote)
	var servicePort int32 // the default local port, if the target is a Service
	if service != nil {
		found, err := servicePortFor(service, port)
		if err != nil {
			return "", err
		}
		port, servicePort = found.TargetPort, found.Port
	}
	number, err := podPortFor(pod, port)
	if err != nil {
		return "", err
	}
	if !hasLocal {
		local = strconv.Itoa(int(cmp.Or(servicePort, number)))
	}
	return fmt.Sprintf("%s:%d", local, number), nil
}

func servicePortFor(service *corev1.Service, port intstr.IntOrString) (corev1.ServicePort, error) {
	var ports []string
	for _, p := range service.Spec.Ports {
		if cmp.Or(p.Protocol, corev1.ProtocolTCP) != corev1.ProtocolTCP {
			continue
		}
		if port == intstr.FromInt32(p.Port) || port == intstr.FromString(p.Name) {
			return p, nil
		}
		ports = append(ports, portLabel(p.Port, p.Name))
	}
	available := cmp.Or(strings.Join(ports, ", "), "none")
	return corev1.ServicePort{}, command.Negativef("service %q has no TCP port %q; it has %s",
		service.Name, port.String(), available)
}

func podPortFor(pod *corev1.Pod, port intstr.IntOrString) (int32, error) {
	if port.Type == intstr.Int {
		return port.IntVal, nil
	}
	if number, ok := podspec.ExposedPort(pod); ok && port.StrVal == podspec.ExposedPortName {
		return number, nil
	}
	var ports []string
	for _, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		for _, p := range c.Ports {
			if p.Name != "" && p.Name == port.StrVal {
				return p.ContainerPort, nil
			}
			ports = append(ports, portLabel(p.ContainerPort, p.Name))
		}
	}
	available := cmp.Or(strings.Join(ports, ", "), "none")
	return 0, command.Negativef("pod %q has no port named %q; it declares %s", pod.Name, port.StrVal, available)
}

func portLabel(number int32, name string) string {
	if name == "" {
		return fmt.Sprint(number)
	}
	return fmt.Sprintf("%d (%s)", number, name)
}

// forwardSession is the dialer and the connection of a port-forward. It records the errors that client-go would only
// log, or flatten into strings.
type forwardSession struct {
	httpstream.Connection // nil until Dial has succeeded
	dialer                httpstream.Dialer
	dialErr               error                  // the error that Dial returned
	agentError            atomic.Pointer[string] // why the agent could not forward a connection
}

// Dial implements httpstream.Dialer.
func (s *forwardSession) Dial(protocols ...string) (_ httpstream.Connection, protocol string, _ error) {
	s.Connection, protocol, s.dialErr = s.dialer.Dial(protocols...)
	return s, protocol, s.dialErr
}

// CreateStream implements httpstream.Connection.
func (s *forwardSession) CreateStream(headers http.Header) (httpstream.Stream, error) {
	stream, err := s.Connection.CreateStream(headers)
	if err != nil || headers.Get(corev1.StreamType) != corev1.StreamTypeError {
		return stream, err
	}
	return &errorStream{Stream: stream, session: s}, nil
}

// errorStream is the stream on which the agent reports the failure of one connection.
type errorStream struct {
	httpstream.Stream
	session *forwardSession
	text    bytes.Buffer
}

func (s *errorStream) Read(p []byte) (int, error) {
	n, err := io.TeeReader(s.Stream, &s.text).Read(p)
	if n > 0 {
		s.session.agentError.Store(new(s.text.String()))
	}
	if err != nil && s.text.Len() > 0 {
		// client-go normally closes the session after an error. It fails to do so if the agent resets the data stream
		// while that stream is still being created. Close the session here too, or the error would never be reported.
		_ = s.session.Close()
	}
	return n, err
}
