package join

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// LongestTTL is the maximum lifetime of a join token.
	LongestTTL = 30 * 24 * time.Hour
	// LongestGitTTL is the maximum lifetime of a Git token, and GitTTL the default.
	LongestGitTTL = 366 * 24 * time.Hour
	GitTTL        = 90 * 24 * time.Hour
)

// Wanted describes a token to make.
type Wanted struct {
	Role string        `json:"role"` // one of object's roles
	TTL  time.Duration `json:"ttl"`  // nanoseconds
	Once bool          `json:"once"`
	For  string        `json:"for,omitempty"` // the person or system that gets the token
}

// Check returns an error if no such token can be made.
func (w Wanted) Check() error {
	longest := LongestTTL
	switch {
	case forGit(w.Role) && w.Once:
		return fmt.Errorf("a token for the role %s is not used up: leave out --once", w.Role)
	case forGit(w.Role):
		longest = LongestGitTTL
	case w.Role != object.RoleServer && w.Role != object.RoleAgent:
		return fmt.Errorf("a token is for the role %s or %s, or for git, %s or %s, not %q",
			object.RoleServer, object.RoleAgent, object.RolePush, object.RolePull, w.Role)
	}
	if w.TTL <= 0 || w.TTL > longest {
		return fmt.Errorf("a token's lifetime must be more than 0 and at most %s, not %s", longest, w.TTL)
	}
	return nil
}

// Listed is a token without its secret.
type Listed struct {
	ID      string    `json:"id"`
	Role    string    `json:"role"`
	Once    bool      `json:"once"`
	Uses    int32     `json:"uses"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	State   string    `json:"state"` // StateGood, used, revoked or expired
	For     string    `json:"for,omitempty"`
}

// ForGit reports whether the token is for the cluster's own repository, not for machines that join.
func (l Listed) ForGit() bool { return forGit(l.Role) }

// StateGood is the state of a token that admits machines.
const StateGood = "good"

// CreateToken creates a token. Its secret cannot be retrieved later.
func (g *Gate) CreateToken(ctx context.Context, w Wanted) (Token, error) {
	if err := w.Check(); err != nil {
		return Token{}, err
	}
	token := newToken(g.Authority.Pin())
	stored := &object.JoinToken{ObjectMeta: metav1.ObjectMeta{Name: token.ID}}
	stored.Spec = object.JoinTokenSpec{
		Role:    w.Role,
		Once:    w.Once,
		Hash:    token.hash(),
		Expires: metav1.NewTime(g.Clock().Add(w.TTL)),
	}
	if w.For != "" {
		stored.Annotations = map[string]string{object.HolderAnnotation: w.For}
	}
	_, err := g.Store.Update(ctx, func(tx *state.Txn) error {
		tx.Create(stored)
		return nil
	})
	if err != nil {
		return Token{}, fmt.Errorf("keep the token: %w", err)
	}
	g.Log.Info("join token made", "token", token.ID, "role", w.Role, "for", w.For, "once", w.Once, "ttl", w.TTL)
	return token, nil
}

// Tokens lists all tokens that have not been removed yet, the newest first.
func (g *Gate) Tokens() []Listed {
	now := g.Clock()
	list := []Listed{}
	for t := range state.List[*object.JoinToken](g.Store.View(), "") {
		list = append(list, Listed{
			ID:      t.Name,
			Role:    t.Spec.Role,
			Once:    t.Spec.Once,
			Uses:    t.Spec.Uses,
			Created: t.CreationTimestamp.Time,
			Expires: t.Spec.Expires.Time,
			State:   condition(&t.Spec, now),
			For:     t.Annotations[object.HolderAnnotation],
		})
	}
	slices.SortStableFunc(list, func(a, b Listed) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(a.ID, b.ID))
	})
	return list
}

func condition(spec *object.JoinTokenSpec, now time.Time) string {
	switch {
	case spec.Revoked:
		return "revoked"
	case !now.Before(spec.Expires.Time):
		return "expired"
	case spec.Once && spec.Uses > 0:
		return "used"
	}
	return StateGood
}

// RevokeToken revokes a token. Machines that joined by it stay. It reports false if there is no token with that id.
func (g *Gate) RevokeToken(ctx context.Context, id string) (known bool, err error) {
	_, err = g.Store.Update(ctx, func(tx *state.Txn) error {
		var stored *object.JoinToken
		if stored, known = state.Get[*object.JoinToken](tx, state.Key{Name: id}); !known {
			return nil
		}
		revoked := stored.DeepCopy()
		revoked.Spec.Revoked = true
		tx.Update(revoked)
		return nil
	})
	if err != nil {
		return known, fmt.Errorf("revoke token %s: %w", id, err)
	}
	if known {
		g.Log.Info("join token revoked", "token", id)
	}
	return known, nil
}
