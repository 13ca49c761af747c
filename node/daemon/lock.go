package daemon

import (
	"errors"
	"fmt"
	"net"
	"syscall"
)

// lockPrefix is the name prefix of an agent's locks. The locks are abstract Unix sockets, so a crash leaves nothing
// behind.
const lockPrefix = "@mainstay-agent-"

// lockCluster keeps other agents on this host from running the same cluster's containers, even if they use other data
// directories. Two such agents would mistake each other's containers for their own. lockCluster also takes a second
// lock, named after the CA's pin, for isClusterLocked.
func lockCluster(id, pin string) (release func(), err error) {
	l, err := net.Listen("unix", lockPrefix+id)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("another agent of cluster %s is running on this host: stop it first", id)
	}
	if err != nil {
		return nil, fmt.Errorf("lock cluster %s: %w", id, err)
	}
	byPin, err := net.Listen("unix", lockPrefix+pin)
	if err != nil {
		return func() { l.Close() }, nil // the first lock is enough
	}
	return func() { byPin.Close(); l.Close() }, nil
}

// isClusterLocked reports whether an agent on this host has locked the cluster with this id, or whose CA has this pin.
// The pin is all that a token reveals about its cluster. A check by pin misses an agent that started before a CA
// rotation. In that case, lockCluster fails after the host has joined.
func isClusterLocked(idOrPin string) bool {
	conn, err := net.Dial("unix", lockPrefix+idOrPin)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
