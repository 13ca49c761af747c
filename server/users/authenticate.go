package users

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const askForNew = "ask an administrator for a new one (`mainstay user create`)"

// errUnknown is the same for a wrong secret and an unknown ID, so that it does not reveal which IDs exist.
var errUnknown = errors.New("the token has been revoked, has expired, or is not from this cluster: " + askForNew)

// Authenticate is an api.TokenAuthenticator for the tokens that Create makes.
func (u *Users) Authenticate(ctx context.Context, token string) (api.Identity, bool, error) {
	rest, ok := strings.CutPrefix(token, tokenPrefix)
	if !ok {
		return api.Identity{}, false, nil
	}
	id, _, _ := strings.Cut(rest, ".")
	stored, err := u.find(ctx, id)
	switch {
	case err != nil:
		return api.Identity{}, false, apierrors.NewServiceUnavailable(err.Error())
	case stored == nil || subtle.ConstantTimeCompare(stored.Spec.Hash, hash(token)) != 1:
		return api.Identity{}, false, errUnknown
	case hasExpired(stored):
		when := stored.Spec.Expires.UTC().Format(time.RFC3339)
		owner := api.Identity{Name: stored.Spec.User}
		return owner, false, fmt.Errorf("the token of %s expired at %s: %s", owner.Name, when, askForNew)
	}
	return api.Identity{
		Name:    stored.Spec.User,
		Groups:  slices.Clone(stored.Spec.Groups),
		Expires: stored.Spec.Expires.Time,
		Revoked: func(view state.Reader) bool { return lookUp(view, id) == nil },
	}, true, nil
}

// find returns the token with that ID, or nil. It asks the leader in two cases: a follower may not have a new token
// yet, and a server that is replaying its log may have one that was revoked long ago.
func (u *Users) find(ctx context.Context, id string) (*object.UserToken, error) {
	if u.caughtUp.Load() {
		if stored := lookUp(u.Store.View(), id); stored != nil {
			return stored, nil
		}
	}
	if err := u.catchUp(ctx); err != nil {
		return nil, err
	}
	return lookUp(u.Store.View(), id), nil
}

func lookUp(view state.Reader, id string) *object.UserToken {
	stored, _ := state.Get[*object.UserToken](view, state.Key{Name: id})
	return stored
}
