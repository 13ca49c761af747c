// Package users creates, lists and revokes users' bearer tokens, and authenticates requests with them. It stores only
// hashes. It never decides what a user may do: cluster/rbac does. Start at Users.Create and Users.Authenticate.
package users

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A token is tokenPrefix, its ID, a dot and its secret.
const (
	tokenPrefix = "mainstay-user1."
	idLength    = 12 // 60 random bits; the store rejects a duplicate
)

// Users keeps bearer tokens in the store. All fields are required. Safe for concurrent use.
type Users struct {
	Store *state.Store
	// ReadIndex waits until Store has every write that any server acknowledged before the call.
	ReadIndex func(ctx context.Context) error
	Log       *slog.Logger

	caughtUp atomic.Bool // the store has been up to date at least once
}

// CreatedToken is a new token.
type CreatedToken struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
	Earlier int       `json:"earlier"` // how many other valid tokens the user has
}

// TokenInfo is a token without its secret.
type TokenInfo struct {
	Name    string    `json:"name"`
	Groups  []string  `json:"groups"`
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	Expired bool      `json:"expired"`
}

// Create issues a token. The token cannot be retrieved later. The user's other tokens stay valid. Only the leader can
// do it.
func (u *Users) Create(ctx context.Context, req TokenRequest) (CreatedToken, error) {
	if err := req.Validate(); err != nil {
		return CreatedToken{}, err
	}
	id := strings.ToLower(rand.Text()[:idLength])
	created := CreatedToken{
		Token:   tokenPrefix + id + "." + strings.ToLower(rand.Text()),
		Expires: time.Now().Add(req.TTL).Truncate(time.Second), // the store keeps whole seconds
	}
	stored := &object.UserToken{ObjectMeta: metav1.ObjectMeta{Name: id}}
	stored.Spec = object.UserTokenSpec{
		User:    req.Name,
		Groups:  slices.Compact(slices.Sorted(slices.Values(req.Groups))),
		Hash:    hash(created.Token),
		Expires: metav1.NewTime(created.Expires),
	}
	err := u.Store.Mutate(ctx, func(tx *state.Txn) {
		created.Earlier = len(slices.DeleteFunc(tokensOf(tx, req.Name), hasExpired))
		tx.Create(stored)
	})
	if errors.Is(err, state.ErrLevelTooLow) && tables.Cluster(u.Store.View()) == nil {
		err = errors.New("the cluster is not initialized yet: `mainstay status` shows what it is waiting for")
	}
	if err != nil {
		return CreatedToken{}, fmt.Errorf("create user %s: %w", req.Name, err)
	}
	u.Log.Info("user token created", "user", req.Name, "groups", stored.Spec.Groups, "token", id, "ttl", req.TTL)
	return created, nil
}

// List returns all tokens, sorted by user name and then newest first.
func (u *Users) List(ctx context.Context) ([]TokenInfo, error) {
	if err := u.catchUp(ctx); err != nil {
		return nil, err
	}
	list := []TokenInfo{}
	for t := range state.List[*object.UserToken](u.Store.View(), "") {
		list = append(list, TokenInfo{
			Name:    t.Spec.User,
			Groups:  append([]string{}, t.Spec.Groups...),
			ID:      t.Name,
			Created: t.CreationTimestamp.Time,
			Expires: t.Spec.Expires.Time,
			Expired: hasExpired(t),
		})
	}
	slices.SortFunc(list, func(a, b TokenInfo) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), b.Created.Compare(a.Created), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

// Revoke deletes all tokens of a user, and returns how many there were. Only the leader can do it.
func (u *Users) Revoke(ctx context.Context, name string) (count int, err error) {
	if err := u.catchUp(ctx); err != nil { // a new leader may not have applied the user's last token yet
		return 0, err
	}
	err = u.Store.Mutate(ctx, func(tx *state.Txn) {
		tokens := tokensOf(tx, name)
		count = len(tokens)
		for _, t := range tokens {
			tx.Delete(t)
		}
	})
	if err != nil {
		return 0, fmt.Errorf("revoke user %s: %w", name, err)
	}
	if count > 0 {
		u.Log.Info("user revoked", "user", name, "tokens", count)
	}
	return count, nil
}

// catchUpTimeout outlasts an election, and is shorter than the time that clients wait for a response.
const catchUpTimeout = 8 * time.Second

// catchUp waits until the store has every token that was created or revoked before the call.
func (u *Users) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, catchUpTimeout, fmt.Errorf("no response within %s", catchUpTimeout))
	defer cancel()
	if err := u.ReadIndex(ctx); err != nil {
		return fmt.Errorf("this server cannot confirm that its list of users is current: %w", err)
	}
	u.caughtUp.Store(true)
	return nil
}

func tokensOf(r state.Reader, name string) (tokens []*object.UserToken) {
	for t := range state.List[*object.UserToken](r, "") {
		if t.Spec.User == name {
			tokens = append(tokens, t)
		}
	}
	return tokens
}

func hasExpired(t *object.UserToken) bool { return !time.Now().Before(t.Spec.Expires.Time) }

// hash needs neither salt nor stretching, because a token's secret has 128 random bits.
func hash(token string) []byte {
	sum := sha256.Sum256([]byte(token))
	return sum[:]
}
