package garbage

import (
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// tokenKept is how long an expired token is kept. Whoever uses it is told that it has expired, and not that it is
// unknown.
const tokenKept = 24 * time.Hour

// tokens returns the controller that deletes expired join tokens.
func tokens() engine.Controller {
	return expiring("garbage-tokens", func(t *object.JoinToken) time.Time { return t.Spec.Expires.Time })
}

// userTokens returns the controller that deletes people's expired tokens.
func userTokens() engine.Controller {
	return expiring("garbage-user-tokens", func(t *object.UserToken) time.Time { return t.Spec.Expires.Time })
}

// expiring returns a controller that deletes tokens of type T when they have been expired for tokenKept.
func expiring[T object.Object](name string, expires func(T) time.Time) engine.Controller {
	return engine.Controller{
		Name:     name,
		Triggers: []engine.Trigger{engine.Each(engine.Self[T])},
		Reconcile: func(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
			token, ok := state.Get[T](tx, key)
			if !ok {
				return 0, nil
			}
			if left := expires(token).Add(tokenKept).Sub(now); left > 0 {
				return left, nil
			}
			tx.Delete(token)
			return 0, nil
		},
	}
}
