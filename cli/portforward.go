package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/tools/portforward"
)

// forwardOptions are the flags of `port-forward`.
type forwardOptions struct {
	connection
	addresses []string
}

func portForwardCommand() *cobra.Command {
	o := &forwardOptions{}
	cmd := &cobra.Command{
		Use:     "port-forward POD | KIND/NAME | [PROJECT/]SERVICE [LOCAL:]PORT...",
		GroupID: GroupInspect,
		Short:   "Forward local ports to a Pod",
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
				return usageError(cmd, errors.New("a Pod and a port are required: `mainstay port-forward POD 8080:80`"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], args[1:]) },
	}
	o.addFlags(cmd)
	o.addNamespace(cmd)
	cmd.Flags().StringSliceVar(&o.addresses, "address", []string{"localhost"},
		"`ADDRESS` to listen on; can be repeated or comma-separated")
	return cmd
}

func (o *forwardOptions) run(cmd *cobra.Command, target string, ports []string) error {
	ctx := cmd.Context()
	c, err := o.openForSession(ctx)
	if err != nil {
		return err
	}
	if target, _, err = resolveService(ctx, c, target); err != nil {
		return err
	}
	pod, err := findSessionPod(ctx, c, target, "portforward")
	if err != nil {
		return err
	}
	service, err := serviceOf(ctx, c, target)
	if err != nil {
		return err
	}
	for i := range ports {
		if ports[i], err = resolvePort(ports[i], service, pod); err != nil {
			return err
		}
	}
	return o.forward(cmd, c, pod, ports)
}

// forward forwards ports, each given as LOCAL:NUMBER, until the command is interrupted or the session ends.
func (o *forwardOptions) forward(cmd *cobra.Command, c *client, pod *corev1.Pod, ports []string) error {
	ctx := cmd.Context()
	address := c.sessionURL(pod, "portforward")
	dialer, err := portforward.NewSPDYOverWebsocketDialerForStreaming(address, c.sessionConfig())
	if err != nil {
		return c.sessionError(ctx, pod, "portforward", err)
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
				pod.Name, c.disconnectReason(ctx, pod, "portforward"))
		}
		_, reason, _ := strings.Cut(*agentError, string(pod.UID)+": ") // strip the prefix that names the Pod
		err = errors.New(cmp.Or(reason, *agentError))
	}
	return c.sessionError(ctx, pod, "portforward", cmp.Or(session.dialErr, err))
}

// serviceOf returns the Service that target names, or nil if it names something else.
func serviceOf(ctx context.Context, c *client, target string) (*corev1.Service, error) {
	if !strings.Contains(target, "/") {
		return nil, nil
	}
	t, err := parseKindName(target)
	if err != nil || t.kind.Kind != "Service" {
		return nil, err
	}
	service, err := getObject[*corev1.Service](ctx, c, c.namespace, t.names[0])
	if err == nil && len(service.Spec.Ports) == 0 {
		return nil, nil // it leads to every port of its Pods, as for a Compose service
	}
	return service, err
}

// resolvePort turns [LOCAL:]PORT into LOCAL:NUMBER, with the number of the Pod's port. service may be nil.
func resolvePort(arg string, service *corev1.Service, pod *corev1.Pod) (string, error) {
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
	return corev1.ServicePort{}, Negativef("service %q has no TCP port %q; it has %s",
		service.Name, port.String(), available)
}

func podPortFor(pod *corev1.Pod, port intstr.IntOrString) (int32, error) {
	if port.Type == intstr.Int {
		return port.IntVal, nil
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
	return 0, Negativef("pod %q has no port named %q; it declares %s", pod.Name, port.StrVal, available)
}

func portLabel(number int32, name string) string {
	if name == "" {
		return fmt.Sprint(number)
	}
	return fmt.Sprintf("%d (%s)", number, name)
}
