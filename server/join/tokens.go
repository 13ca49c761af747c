package join

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// MaxTTL is the maximum lifetime of a join token.
	MaxTTL = 30 * 24 * time.Hour
	// MaxGitTTL is the maximum lifetime of a Git token, and DefaultGitTTL the default.
	MaxGitTTL     = 366 * 24 * time.Hour
	DefaultGitTTL = 90 * 24 * time.Hour
)

// TokenRequest describes a token to create.
type TokenRequest struct {
	Role string        `json:"role"` // one of the object.Role constants
	TTL  time.Duration `json:"ttl"`  // lifetime, encoded in nanoseconds
	Once bool          `json:"once"`
	For  string        `json:"for,omitempty"` // the user or system that gets the token

	node string // the only node name that the token admits; "" for any
}

// Check returns an error if no such token can be created.
func (req TokenRequest) Check() error {
	maxTTL := MaxTTL
	switch {
	case isGitRole(req.Role) && req.Once:
		return fmt.Errorf("a token for the role %s cannot be a one-time token: omit --once", req.Role)
	case isGitRole(req.Role):
		maxTTL = MaxGitTTL
	case req.Role != object.RoleServer && req.Role != object.RoleAgent:
		return fmt.Errorf("the role must be %s or %s, or for Git access %s or %s, not %q",
			object.RoleServer, object.RoleAgent, object.RolePush, object.RolePull, req.Role)
	}
	if req.TTL <= 0 || req.TTL > maxTTL {
		return fmt.Errorf("a token's lifetime must be greater than 0 and at most %s, not %s", maxTTL, req.TTL)
	}
	return nil
}

// TokenInfo is a token without its secret.
type TokenInfo struct {
	ID      string    `json:"id"`
	Role    string    `json:"role"`
	Once    bool      `json:"once"`
	Uses    int32     `json:"uses"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	State   string    `json:"state"` // StateValid, used, revoked or expired
	For     string    `json:"for,omitempty"`
}

// ForGit reports whether the token is for the cluster's own repository, not for hosts that join.
func (t TokenInfo) ForGit() bool { return isGitRole(t.Role) }

// StateValid is the state of a token that admits hosts.
const StateValid = "good"

// CreateToken creates a token, and returns its text. Its secret cannot be retrieved later.
func (g *Gate) CreateToken(ctx context.Context, req TokenRequest) (string, error) {
	if err := req.Check(); err != nil {
		return "", err
	}
	token := jointoken.New(g.CA.Pin())
	stored := &object.JoinToken{ObjectMeta: metav1.ObjectMeta{Name: token.ID}}
	stored.Spec = object.JoinTokenSpec{
		Role:    req.Role,
		Once:    req.Once,
		Hash:    token.Hash(),
		Expires: metav1.NewTime(g.Clock().Add(req.TTL)),
	}
	if req.For != "" {
		metav1.SetMetaDataAnnotation(&stored.ObjectMeta, object.HolderAnnotation, req.For)
	}
	if req.node != "" {
		metav1.SetMetaDataAnnotation(&stored.ObjectMeta, nodeAnnotation, req.node)
	}
	err := g.Store.Mutate(ctx, func(tx *state.Txn) { tx.Create(stored) })
	if err != nil {
		return "", fmt.Errorf("store the token: %w", err)
	}
	g.Log.Info("join token created",
		"token", token.ID, "role", req.Role, "for", req.For, "once", req.Once, "ttl", req.TTL)
	return token.String(), nil
}

// Tokens lists all tokens that have not been removed yet, the newest first.
func (g *Gate) Tokens() []TokenInfo {
	now, view := g.Clock(), g.Store.View()
	list := []TokenInfo{}
	for t := range state.List[*object.JoinToken](view, "") {
		list = append(list, TokenInfo{
			ID:      t.Name,
			Role:    t.Spec.Role,
			Once:    t.Spec.Once,
			Uses:    t.Spec.Uses,
			Created: t.CreationTimestamp.Time,
			Expires: t.Spec.Expires.Time,
			State:   tokenState(view, t, now),
			For:     t.Annotations[object.HolderAnnotation],
		})
	}
	slices.SortStableFunc(list, func(a, b TokenInfo) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(a.ID, b.ID))
	})
	return list
}

func tokenState(r state.Reader, t *object.JoinToken, now time.Time) string {
	switch spec := &t.Spec; {
	case spec.Revoked:
		return "revoked"
	case !now.Before(spec.Expires.Time):
		return "expired"
	case isUsedUp(spec):
		return "used"
	case isOrphaned(r, t):
		return "revoked"
	}
	return StateValid
}

// RevokeToken revokes a token. Hosts that joined with the token stay in the cluster. RevokeToken reports false if there
// is no token with that id.
func (g *Gate) RevokeToken(ctx context.Context, id string) (found bool, err error) {
	err = g.Store.Mutate(ctx, func(tx *state.Txn) {
		found = state.Edit(tx, state.Key{Name: id}, func(t *object.JoinToken) { t.Spec.Revoked = true })
	})
	if err != nil {
		return found, fmt.Errorf("revoke token %s: %w", id, err)
	}
	if found {
		g.Log.Info("join token revoked", "token", id)
	}
	return found, nil
}
