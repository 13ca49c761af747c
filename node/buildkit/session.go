package buildkit

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/moby/buildkit/session/auth"
	"github.com/moby/buildkit/session/filesync"
	"github.com/moby/buildkit/session/secrets"
	"github.com/moby/buildkit/session/upload"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// session responds to BuildKit's calls during one build.
type session struct {
	auth.UnimplementedAuthServer // so the engine fetches tokens itself, through its own proxy

	id      string
	request *Request
	server  *grpc.Server
	cancel  context.CancelFunc
}

// openSession connects to the engine, and serves its calls until close is called.
func (c *Client) openSession(ctx context.Context, r *Request) (*session, error) {
	s := &session{id: strings.ToLower(rand.Text()), request: r}
	ctx, cancel := context.WithCancel(ctx)
	conn, err := c.dialSession(ctx, http.Header{
		"X-Docker-Expose-Session-Uuid":      {s.id},
		"X-Docker-Expose-Session-Sharedkey": {r.Context.Key()},
		"X-Docker-Expose-Session-Grpc-Method": {
			healthpb.Health_Check_FullMethodName,
			auth.Auth_Credentials_FullMethodName,
			secrets.Secrets_GetSecret_FullMethodName,
			filesync.FileSync_DiffCopy_FullMethodName,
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
	filesync.NewFSSyncProvider(filesync.StaticDirSource{
		contextName:                r.Context.Files(),
		r.Owner + dockerfileSuffix: r.Context.DockerfileDir(),
	}).Register(s.server)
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

func (s *session) close() {
	s.cancel()
	s.server.Stop()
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
