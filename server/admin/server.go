// Package admin administers a server from its own host, over a Unix socket that only root and the server's own user may
// use. Server serves the socket; the commands reach it through Client.
package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/alerts"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/serve"
	"github.com/mainstay-cluster/mainstay/internal/unixsock"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/kubeconfig"
	"github.com/mainstay-cluster/mainstay/server/members"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/trust"
	"github.com/mainstay-cluster/mainstay/server/users"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/backup"
)

// Server serves a Client's requests on the admin socket.
type Server struct {
	*peers.Peers
	Parts

	handler http.Handler

	transferOnLeader   func(ctx context.Context, name string) error
	createUserOnLeader peers.Func[users.TokenRequest, users.CreatedToken]
	backupOnLeader     peers.Func[state.Key, volumes.BackupProgress]
}

// Parts holds the components that a Server acts on.
type Parts struct {
	DataDir string
	Version string      // Mainstay's version
	Key     *agekey.Key // encrypts backups; may be nil
	Members *members.Members
	Trust   *trust.Trust
	Gate    *join.Gate

	Users       *users.Users
	Kubeconfig  *kubeconfig.File
	LocalTokens *auth.LocalTokens
	Alerts      *alerts.Service
	AddWebhooks func(context.Context) ([]WebhookResult, error)
}

// New returns this process's Server. On the leader, it also handles admin requests that other servers forward.
func New(p *peers.Peers, parts Parts) *Server {
	s := &Server{Peers: p, Parts: parts}
	s.transferOnLeader = p.HandleName("transfer", s.transferLeadership)
	s.createUserOnLeader = peers.Handle(p, "create-user", s.Users.Create)
	s.backupOnLeader = peers.Handle(p, "backup", s.storeBackupRequest)
	s.handler = s.newHandler()
	return s
}

// Listen opens the admin socket.
func (s *Server) Listen() (net.Listener, error) {
	path := filepath.Join(s.DataDir, socketFile)
	// The data directory is locked, so an existing socket was left by an earlier process.
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("serve the admin socket: %w", err)
	}
	listener, err := unixsock.Listen(path)
	if err != nil {
		return nil, fmt.Errorf("serve the admin socket: %w", err)
	}
	return listener, nil
}

// Run serves the admin socket until ctx is done, and closes it.
func (s *Server) Run(ctx context.Context, listener net.Listener) error {
	return serve.HTTP(ctx, &http.Server{Handler: s.handler, ConnContext: withPeer}, listener, s.Log)
}

// newHandler returns the endpoints, and registers the requests that they forward to the leader.
func (s *Server) newHandler() http.Handler {
	mux := http.NewServeMux()
	for pattern, handle := range map[string]endpoint{
		"GET /tokens":                       s.listTokens,
		"POST /tokens":                      withBody(peers.Handle(s.Peers, "tokens", s.Gate.CreateToken)),
		"DELETE /tokens/{id}":               withParam("id", peers.Handle(s.Peers, "revoke", s.Gate.RevokeToken)),
		"GET /binary":                       s.describeBinary,
		"GET /users":                        s.listUsers,
		"POST /users":                       withBody(s.createUser),
		"DELETE /users":                     withParam("name", peers.Handle(s.Peers, "revoke-user", s.Users.Revoke)),
		"POST /session-token":               s.createSessionToken,
		"GET /alerts":                       s.listAlerts,
		"POST /alerts/test":                 withParam("name", peers.Handle(s.Peers, "test-alerts", s.Alerts.Test)),
		"POST /backups/{namespace}/{claim}": s.requestBackup,
		"GET /backups/{namespace}/{claim}/{request}": s.backupProgress,
		"POST /webhooks":         s.addWebhooks,
		"GET /servers":           s.listServers,
		"DELETE /servers/{name}": s.removeServer,
		"POST /transfer":         s.requestTransfer,
		"GET /ca":                s.caStatus,
		"POST /ca/rotate":        s.rotateCA,
		"POST /ca/finish":        withBody(s.finishRotation),
	} {
		mux.Handle(pattern, handle)
	}
	mux.Handle("GET /snapshot", download(s.sendBackup))
	mux.Handle("GET /profile", download(sendProfile))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !mayAdminister(r.Context()) {
			const text = "only root and the user that the server runs as may use the admin socket"
			http.Error(w, text, http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// endpoint returns the response to a request, which is sent as JSON.
type endpoint func(*http.Request) (any, error)

// ServeHTTP implements http.Handler.
func (e endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response, err := e(r)
	if err != nil {
		fail(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // the client may have disconnected
}

// download writes the response to a request itself. It returns an error only before it has begun.
type download func(http.ResponseWriter, *http.Request) error

// ServeHTTP implements http.Handler.
func (d download) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := d(w, r); err != nil {
		fail(w, err)
	}
}

func fail(w http.ResponseWriter, err error) { http.Error(w, err.Error(), http.StatusBadRequest) }

// withBody returns the endpoint for requests that have a body in JSON.
func withBody[T, A any](handle func(context.Context, T) (A, error)) endpoint {
	return func(r *http.Request) (any, error) {
		var body T
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			return nil, fmt.Errorf("decode the request: %w", err)
		}
		return handle(r.Context(), body)
	}
}

// withParam returns the endpoint for requests that have one parameter, in the path or the query.
func withParam[A any](name string, handle func(context.Context, string) (A, error)) endpoint {
	return func(r *http.Request) (any, error) {
		return handle(r.Context(), cmp.Or(r.PathValue(name), r.URL.Query().Get(name)))
	}
}

func (s *Server) describeBinary(*http.Request) (any, error) { return join.DescribeBinary(s.Advertise) }

func (s *Server) listTokens(*http.Request) (any, error) { return s.Gate.Tokens(), nil }

func (s *Server) listServers(r *http.Request) (any, error) {
	return s.Members.ListUnlessRemoved(r.Context())
}

func (s *Server) removeServer(r *http.Request) (any, error) {
	name := r.PathValue("name")
	s.Log.Info("server removal requested through the admin socket", "server", name)
	return true, s.Members.Remove(r.Context(), name)
}

func (s *Server) requestTransfer(r *http.Request) (any, error) {
	name := r.URL.Query().Get("to")
	s.Log.Info("leadership transfer requested through the admin socket", "to", name)
	if leader, _ := s.Raft.Leader(); name != "" && name == leader {
		return false, nil
	}
	return true, s.transferOnLeader(r.Context(), name)
}

// transferLeadership makes the named server the leader. It must run on the current leader.
func (s *Server) transferLeadership(ctx context.Context, name string) error {
	resume := s.Alerts.Pause(ctx)
	defer resume()
	return s.Raft.TransferLeadership(ctx, name)
}

func (s *Server) caStatus(r *http.Request) (any, error) { return s.Trust.Status(r.Context()) }

func (s *Server) rotateCA(r *http.Request) (any, error) {
	if err := s.Trust.Rotate(r.Context()); err != nil {
		return nil, err
	}
	return s.caStatus(r)
}

// finishRotationRequest is the body of a request to finish the rotation of the CA.
type finishRotationRequest struct {
	Exclude []string `json:"leaveBehind"` // names of hosts that may be cut off
}

func (s *Server) finishRotation(ctx context.Context, request finishRotationRequest) (any, error) {
	if err := s.Trust.Finish(ctx, request.Exclude); err != nil {
		return nil, err
	}
	return s.Trust.Status(ctx)
}

// sendBackup sends a backup of everything that was acknowledged before the request. After an error in mid-stream, it
// can only abort the response. The client notices, because the trailing digest is missing.
func (s *Server) sendBackup(w http.ResponseWriter, r *http.Request) error {
	errTimeout := errors.New("the store has not caught up, or there is no quorum")
	readCtx, cancel := context.WithTimeoutCause(r.Context(), timeout, errTimeout)
	defer cancel()
	if err := s.ReadIndex(readCtx); err != nil {
		return fmt.Errorf("cannot confirm that this server's state is up to date: %w", err)
	}
	view := s.Store.View()
	header, err := backup.Describe(view, s.Version, time.Now())
	if err != nil {
		return err
	}
	cert, key, err := s.Trust.CA.Export()
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	file, err := s.Key.NewWriter(w, r.URL.Query()[verifierParam]...)
	if err != nil {
		return err
	}
	write := backup.WriteForEarlierClient
	if r.URL.Query().Has(anyLevelParam) {
		write = backup.Write
	}
	err = write(file, header, backup.CA{Cert: cert, Key: key}, view)
	if err = errors.Join(err, file.Close()); err != nil {
		s.Log.Warn("backup not saved", "err", err)
		panic(http.ErrAbortHandler)
	}
	s.Log.Info("backup read through the admin socket", "cluster", header.Cluster, "version", header.Version)
	return nil
}
