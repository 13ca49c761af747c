package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/mainstay-cluster/mainstay/server/users"
)

// NewUser is a user's new token, and a kubeconfig that contains it.
type NewUser struct {
	users.CreatedToken
	Kubeconfig []byte `json:"kubeconfig"`
}

// userRequest is the body of a request to create a user.
type userRequest struct {
	users.TokenRequest
	Namespace string `json:"namespace"` // the kubeconfig's default namespace; may be ""
}

// CreateUser creates a token for a user. namespace is the default namespace of the kubeconfig, and may be "".
func (c Client) CreateUser(
	ctx context.Context, request users.TokenRequest, namespace string,
) (user NewUser, err error) {
	return user, c.call(ctx, http.MethodPost, "/users", userRequest{request, namespace}, &user)
}

// Users lists users' tokens, without their secrets.
func (c Client) Users(ctx context.Context) (list []users.TokenInfo, err error) {
	return list, c.call(ctx, http.MethodGet, "/users", nil, &list)
}

// RevokeUser revokes all tokens of a user, and returns how many there were.
func (c Client) RevokeUser(ctx context.Context, name string) (count int, err error) {
	return count, c.call(ctx, http.MethodDelete, "/users?name="+url.QueryEscape(name), nil, &count)
}

func (s *Server) createUser(ctx context.Context, request userRequest) (_ any, err error) {
	if err := s.ReadIndex(ctx); err != nil {
		return nil, fmt.Errorf("cannot confirm that this server's member list is up to date: %w", err)
	}
	var user NewUser
	user.CreatedToken, err = s.createUserOnLeader(ctx, request.TokenRequest)
	if err != nil {
		return nil, err
	}
	user.Kubeconfig, err = s.Kubeconfig.ForUser(s.Advertise, request.Name, request.Namespace, user.Token)
	return user, err
}

func (s *Server) listUsers(r *http.Request) (any, error) { return s.Users.List(r.Context()) }
