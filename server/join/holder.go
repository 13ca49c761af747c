package join

import (
	"errors"
	"fmt"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Holder identifies a user of the cluster's own repository.
type Holder struct {
	Token   string // the public part of the token
	Name    string // who the token was created for; may be ""
	MayPush bool
}

// errNoPassword never quotes the text: it may hold a secret.
var errNoPassword = errors.New("the password here is a token, which looks like mainstay1.….….…: " +
	"on a server, `mainstay token create --role push` makes one, or `--role pull` for reading alone")

// Holder authenticates a Git password as a token, and returns its holder. Errors are worded for the Git user.
func (g *Gate) Holder(password string) (Holder, error) {
	token, err := Parse(password)
	if err != nil {
		return Holder{}, errNoPassword
	}
	stored, _ := state.Get[*object.JoinToken](g.Store.View(), state.Key{Name: token.ID})
	role := object.RolePush
	if token.fits(stored) { // without the secret, a caller learns neither the role nor that the token exists
		role = stored.Spec.Role
	}
	if err := check(token, stored, role, g.Clock()); err != nil {
		return Holder{}, err
	}
	if !forGit(role) {
		return Holder{}, fmt.Errorf("token %s is for the role %s: %w", token.ID, role, errNoPassword)
	}
	name := stored.Annotations[object.HolderAnnotation]
	return Holder{Token: token.ID, Name: name, MayPush: role == object.RolePush}, nil
}

func forGit(role string) bool { return role == object.RolePush || role == object.RolePull }
