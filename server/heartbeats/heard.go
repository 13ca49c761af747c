package heartbeats

import "time"

// Heard returns a node's last heartbeat in this server's last term as leader, or false if there was none.
func (h *Heartbeats) Heard(node string) (at time.Time, ok bool) {
	if term := h.term.Load(); term != nil {
		return term.Heard(node)
	}
	return time.Time{}, false
}
