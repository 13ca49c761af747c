// Package buildkit talks to the BuildKit inside a Docker Engine, through its gRPC API. Start at Client.Solve.
package buildkit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	control "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/session/grpchijack"
	vtproto "github.com/planetscale/vtprotobuf/codec/grpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// maxMessageSize is BuildKit's own limit.
const maxMessageSize = 16 << 20

// Dial upgrades a request for a path of the engine's API to HTTP/2 without TLS, and returns the connection.
type Dial func(ctx context.Context, path string, header http.Header) (net.Conn, error)

// Connect opens a connection on which the engine serves gRPC.
type Connect func(ctx context.Context) (net.Conn, error)

// Client calls BuildKit. It is safe for concurrent use. Close it after use.
type Client struct {
	conn    *grpc.ClientConn
	control control.ControlClient
	dial    Dial // nil if the engine serves gRPC on its socket
}

// NewClient returns a client that connects when it is first used.
func NewClient(connect Connect) *Client {
	conn, err := grpc.NewClient("passthrough:///buildkit",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return connect(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		// Unlike the default codec, BuildKit's accepts text that is not UTF-8, which a Dockerfile may contain.
		grpc.WithDefaultCallOptions(grpc.ForceCodec(vtproto.Codec{}), grpc.MaxCallRecvMsgSize(maxMessageSize)))
	if err != nil {
		panic(fmt.Sprint("gRPC rejects a constant target or option: ", err))
	}
	return &Client{conn: conn, control: control.NewControlClient(conn)}
}

// NewLegacyClient is like NewClient, for an engine that serves gRPC only at its endpoints /grpc and /session.
func NewLegacyClient(dial Dial) *Client {
	c := NewClient(func(ctx context.Context) (net.Conn, error) { return dial(ctx, "/grpc", nil) })
	c.dial = dial
	return c
}

// Responds reports whether BuildKit can be called.
func (c *Client) Responds(ctx context.Context) bool {
	_, err := c.control.ListWorkers(ctx, &control.ListWorkersRequest{})
	return err == nil
}

// Close closes the connection.
func (c *Client) Close() { c.conn.Close() }

// dialSession returns the connection on which BuildKit calls a session.
func (c *Client) dialSession(ctx context.Context, header http.Header) (net.Conn, error) {
	if c.dial != nil {
		return c.dial(ctx, "/session", header)
	}
	return grpchijack.Dialer(c.control)(ctx, "h2c", header)
}

// receiveAll passes each message of a stream to receive.
func receiveAll[M any](stream grpc.ServerStreamingClient[M], receive func(*M)) error {
	for {
		message, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		receive(message)
	}
}

// Error is BuildKit's response to a build that has failed.
type Error struct {
	Message string
	Line    int    // in the Dockerfile; 0 if it is unknown
	Step    string // the name of the step that has failed, if any

	code codes.Code
}

func (e *Error) Error() string { return e.Message }

// sourceLine returns the line of the Dockerfile that a status points to, or 0.
func sourceLine(s *status.Status) int {
	for _, detail := range s.Proto().GetDetails() {
		var source struct {
			Ranges []struct{ Start struct{ Line int } }
		}
		isSource := strings.HasSuffix(detail.TypeUrl, "errdefs.Source+json")
		if isSource && json.Unmarshal(detail.Value, &source) == nil && len(source.Ranges) > 0 {
			return source.Ranges[0].Start.Line
		}
	}
	return 0
}
