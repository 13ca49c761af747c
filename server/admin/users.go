package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/users"
)

// Requests to the leader.
const (
	requestCreateUser = "create-user"
	requestRevokeUser = "revoke-user"
)

// NewUser is a person's new token, and a kubeconfig that contains it.
type NewUser struct {
	users.Created
	Kubeconfig []byte `json:"kubeconfig"`
}

// userRequest is the body of a request to create a user.
type userRequest struct {
	users.Wanted
	Namespace string `json:"namespace"` // the kubeconfig's default namespace; may be ""
}

// CreateUser creates a token for a person. namespace is the default namespace of the kubeconfig, and may be "".
func (c Client) CreateUser(ctx context.Context, wanted users.Wanted, namespace string) (user NewUser, err error) {
	err = c.call(ctx, http.MethodPost, "/users", userRequest{wanted, namespace}, &user)
	return user, err
}

// Users lists people's tokens, without their secrets.
func (c Client) Users(ctx context.Context) (list []users.Listed, err error) {
	err = c.call(ctx, http.MethodGet, "/users", nil, &list)
	return list, err
}

// RevokeUser revokes all tokens of a person, and returns how many there were.
func (c Client) RevokeUser(ctx context.Context, name string) (count int, err error) {
	err = c.call(ctx, http.MethodDelete, "/users?name="+url.QueryEscape(name), nil, &count)
	return count, err
}

func (s *Server) createUser(w http.ResponseWriter, r *http.Request) {
	var asked userRequest
	if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
		answer(w, nil, fmt.Errorf("the request is not understood: %w", err))
		return
	}
	user, err := s.newUser(r.Context(), asked)
	answer(w, user, err)
}

func (s *Server) newUser(ctx context.Context, asked userRequest) (user NewUser, err error) {
	if err := s.ReadIndex(ctx); err != nil {
		return NewUser{}, fmt.Errorf("this server cannot tell whether its list of servers is current: %w", err)
	}
	user.Created, err = peers.AtLeader(ctx, s.Peers, requestCreateUser, asked.Wanted, s.Users.Create)
	if err != nil {
		return NewUser{}, err
	}
	user.Kubeconfig, err = s.Kubeconfig.ForUser(s.Advertise, asked.Name, asked.Namespace, user.Token)
	return user, err
}

func (s *Server) listUsers(w http.ResponseWriter, r *http.Request) {
	list, err := s.Users.List(r.Context())
	answer(w, list, err)
}

func (s *Server) revokeUser(w http.ResponseWriter, r *http.Request) {
	count, err := peers.AtLeader(r.Context(), s.Peers, requestRevokeUser, r.URL.Query().Get("name"), s.Users.Revoke)
	answer(w, count, err)
}
