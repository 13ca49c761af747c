package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// lookupTime limits the DNS lookups of refusedInputs. A commit must not wait for them.
const lookupTime = 500 * time.Millisecond

// refusedInputs returns a note for each host that the cluster has fetched from, but may no longer connect to.
func (l *Loader) refusedInputs(ctx context.Context, inputs []remote.Input) (notes []object.Problem) {
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	isChecked := map[string]bool{}
	for _, in := range inputs {
		u := remote.ParseURL(in.URL)
		if in.Locked || u == nil || isChecked[u.Host] {
			continue
		}
		isChecked[u.Host] = true
		if errors.Is(l.Network().CheckResolved(ctx, u), netguard.ErrNotAllowed) {
			const text = "a rebuild would reject this commit, because it may not fetch from %s: " +
				"run `mainstay lock`, or add the host to the servers' --allowed-hosts"
			notes = append(notes, object.Problem{Code: object.CodePolicyViolation, Message: fmt.Sprintf(text, u.Host)})
		}
	}
	return notes
}
