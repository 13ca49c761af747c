package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	kubeprobe "k8s.io/kubernetes/pkg/probe"
	"k8s.io/utils/ptr"
)

// maxGRPCResponse is in bytes. A health response has 2.
const maxGRPCResponse = 4 << 10

// runGRPCProbe returns nil if the service is SERVING. Unlike the kubelet's prober, it can be cancelled.
func runGRPCProbe(ctx context.Context, a *corev1.GRPCAction, t probeTarget) error {
	addr := net.JoinHostPort(t.IP, strconv.Itoa(int(a.Port)))
	service := ptr.Deref(a.Service, "")
	response, err := checkGRPCHealth(ctx, addr, service)
	if err != nil {
		return fmt.Errorf(messageGRPCFailed, service, addr, err)
	}
	if response.Status != healthpb.HealthCheckResponse_SERVING {
		return fmt.Errorf(messageGRPCUnhealthy, response.Status)
	}
	return nil
}

// checkGRPCHealth returns the state of one of a server's services, or of the whole server for "".
func checkGRPCHealth(ctx context.Context, addr, service string) (*healthpb.HealthCheckResponse, error) {
	// Dialing here keeps the type of the error, which gRPC would turn into text.
	conn, err := kubeprobe.ProbeDialer().DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	client, err := grpc.NewClient("passthrough:///"+addr,
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return conn, nil }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithUserAgent(userAgent(forProbe)),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxGRPCResponse)))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	response, err := healthpb.NewHealthClient(client).Check(ctx, &healthpb.HealthCheckRequest{Service: service})
	switch s := status.Convert(err); {
	case err == nil:
		return response, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case s.Code() == codes.Unimplemented:
		return nil, errors.New("the server does not implement gRPC's health protocol (grpc.health.v1.Health)")
	default:
		return nil, fmt.Errorf("gRPC status %d: %s", s.Code(), s.Message())
	}
}
