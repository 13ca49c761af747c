package buildkit

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/moby/buildkit/session/auth"
	"github.com/moby/buildkit/session/secrets"
	"github.com/moby/buildkit/session/upload"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// uploadChunkSize keeps the messages with the context well below the 4 MiB that BuildKit accepts.
const uploadChunkSize = 256 << 10

// session responds to BuildKit's calls during one build.
type session struct {
	auth.UnimplementedAuthServer // so the engine fetches tokens itself, through its own proxy

	id      string
	request *Request
	server  *grpc.Server
	cancel  context.CancelFunc

	uploading  sync.Mutex
	contextErr error // guarded by uploading
}

// openSession connects to the engine, and serves its calls until close is called.
func (c *Client) openSession(ctx context.Context, r *Request) (*session, error) {
	s := &session{id: strings.ToLower(rand.Text()), request: r}
	ctx, cancel := context.WithCancel(ctx)
	conn, err := c.dialSession(ctx, http.Header{
		"X-Docker-Expose-Session-Uuid": {s.id},
		"X-Docker-Expose-Session-Grpc-Method": {
			healthpb.Health_Check_FullMethodName,
			auth.Auth_Credentials_FullMethodName,
			secrets.Secrets_GetSecret_FullMethodName,
			upload.Upload_Pull_FullMethodName,
		},
	})
	if err != nil {
		cancel()
		return nil, fmt.Errorf("open a session with BuildKit: %w", err)
	}
	s.cancel = func() {
		cancel()
		conn.Close()
	}
	s.server = grpc.NewServer(grpc.WaitForHandlers(true))
	healthpb.RegisterHealthServer(s.server, health.NewServer())
	auth.RegisterAuthServer(s.server, s)
	secrets.RegisterSecretsServer(s.server, s)
	upload.RegisterUploadServer(s.server, s)
	_ = s.server.Serve(&oneConnection{conn: conn}) // it returns once the connection is being served
	return s, nil
}

// oneConnection is a listener that ends after its first connection.
type oneConnection struct {
	conn     net.Conn
	accepted bool
}

func (l *oneConnection) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *oneConnection) Close() error   { return nil }
func (l *oneConnection) Addr() net.Addr { return l.conn.LocalAddr() }

// close ends the session, and returns the error with which the request's Context has failed, if it has.
func (s *session) close() error {
	s.cancel()
	s.server.Stop()
	return s.contextErr
}

// Credentials implements auth.AuthServer.
func (s *session) Credentials(ctx context.Context, r *auth.CredentialsRequest) (*auth.CredentialsResponse, error) {
	user, secret := s.request.Login(ctx, r.Host)
	return &auth.CredentialsResponse{Username: user, Secret: secret}, nil
}

// GetSecret implements secrets.SecretsServer.
func (s *session) GetSecret(_ context.Context, r *secrets.GetSecretRequest) (*secrets.GetSecretResponse, error) {
	value, ok := s.request.Secrets[r.ID]
	if !ok {
		return nil, status.Error(codes.NotFound, "the build has no such secret")
	}
	return &secrets.GetSecretResponse{Data: value}, nil
}

// Pull implements upload.UploadServer: it sends the context. After an error, BuildKit discards what it has received.
func (s *session) Pull(stream upload.Upload_PullServer) error {
	ctx := stream.Context()
	paths := metadata.ValueFromIncomingContext(ctx, "urlpath")
	if len(paths) == 0 || !strings.HasSuffix(paths[0], s.id) {
		return status.Error(codes.NotFound, "the build has no such context")
	}
	s.uploading.Lock()
	defer s.uploading.Unlock()
	out := &uploadWriter{stream: stream}
	err := s.request.Context(ctx, out)
	if err != nil && !out.failed && ctx.Err() == nil { // otherwise BuildKit has its own reason, such as a full disk
		s.contextErr = fmt.Errorf("read the build's context: %w", err)
	}
	return err
}

// uploadWriter sends data as the messages of a stream.
type uploadWriter struct {
	stream upload.Upload_PullServer
	failed bool
}

func (u *uploadWriter) Write(data []byte) (int, error) {
	for chunk := range slices.Chunk(data, uploadChunkSize) {
		if err := u.stream.Send(&upload.BytesMessage{Data: chunk}); err != nil {
			u.failed = true
			return 0, err
		}
	}
	return len(data), nil
}
