package agent

import (
	"errors"
	"fmt"
	"net"
	"syscall"
)

// lockPrefix begins the names of an agent's locks. They are abstract Unix sockets, so a crash leaves nothing behind.
const lockPrefix = "@mainstay-agent-"

// lockCluster keeps other agents on this host from running the same cluster's containers, even with other data
// directories: each would mistake the other's containers for its own. It also takes a lock named after the CA's pin,
// which servedHere checks.
func lockCluster(id, pin string) (release func(), err error) {
	l, err := net.Listen("unix", lockPrefix+id)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("another Mainstay runs the containers of cluster %s on this host: stop that first", id)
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

// servedHere reports whether an agent on this host has locked the cluster whose CA has this pin. The pin is all that a
// token reveals about its cluster. An agent that started before a CA rotation is missed; in that case lockCluster fails
// after the machine has joined.
func servedHere(pin string) bool {
	conn, err := net.Dial("unix", lockPrefix+pin)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
