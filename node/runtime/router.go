package runtime

import "net/netip"

// Router is a process that forwards external HTTP requests to Pods. It belongs to no Pod, and outlives the agent.
type Router struct {
	Number  int    // a router takes over from lower-numbered routers on its host
	Program string // content hash of its executable
	Running bool   // false also if the agent can no longer reach it

	Relay netip.AddrPort // where its relay for IPv6 clients listens; zero if it has none
}
