package nodeproto

const (
	// SessionConnect is the kind of session that connects a server to a port of a Pod. The port is a query parameter.
	SessionConnect = "connect"
	// ConnectProtocol is the protocol that such a session upgrades to: the raw bytes of one TCP connection.
	ConnectProtocol = "mainstay-tcp"
	// PathRelay is the path prefix on an agent that connects a server to another agent: PathRelay{address}. It uses
	// ConnectProtocol too.
	PathRelay = "/mainstay/v1/relay/"
)
