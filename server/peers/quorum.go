package peers

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// censusTime is how long the other servers may take to answer before they count as not answering.
const censusTime = time.Second

// noQuorum returns the error of a read, or a better one that names the servers that do not answer if they are too many.
func (p *Peers) noQuorum(ctx context.Context, err error) error {
	members, failed, _ := p.census.Do("", func() (any, error) { // thousands of requests may fail at once
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), censusTime)
		defer cancel()
		return p.Raft.Servers(ctx)
	})
	if failed != nil {
		return err
	}
	if lack := lackOf(members.([]raftlog.Server)); lack != "" {
		return fmt.Errorf("no quorum: %s", lack)
	}
	return err
}

// lackOf names the unreachable voters if the remaining ones are not a majority. Otherwise it returns "".
func lackOf(members []raftlog.Server) string {
	voters := 0
	missing := []string{}
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if !m.Reached {
			missing = append(missing, fmt.Sprintf("%s (%s)", m.ID, m.Address))
		}
	}
	needed := voters/2 + 1
	if voters-len(missing) >= needed {
		return ""
	}
	return fmt.Sprintf("%d of %d servers answer, and %d are needed; this one does not reach %s",
		voters-len(missing), voters, needed, strings.Join(missing, ", "))
}
