package effect

import (
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// Gap is the time in which a workload that is being replaced has no Pod.
type Gap struct {
	Hosts          []string `json:"hosts,omitempty"` // routers hold their requests; named as in PodReport.DownHosts
	PublishesPorts bool     `json:"publishesPorts,omitempty"`
	StartSeconds   int      `json:"startSeconds,omitempty"` // how long the last start took; 0 if that is unknown
	// HoldsConnections means that new TCP connections wait, also those to published ports.
	HoldsConnections bool `json:"holdsConnections,omitempty"`
	PublishesUDP     bool `json:"publishesUDP,omitempty"` // nothing holds datagrams
}

// IsHidden reports whether clients only wait.
func (g *Gap) IsHidden() bool {
	isClosed := g.PublishesUDP || !g.HoldsConnections && (g.PublishesPorts || len(g.Hosts) == 0)
	return !isClosed && !g.isLong()
}

func (g *Gap) isLong() bool { return g.start() >= ingress.MaxHold }

func (g *Gap) start() time.Duration { return time.Duration(g.StartSeconds) * time.Second }

// String says what clients notice, as in "requests to blog.example wait until it has started, which took 2s last time".
func (g *Gap) String() string {
	verb := " wait"
	if g.isLong() {
		verb = " time out"
	}
	var effects []string
	if len(g.Hosts) > 0 {
		effects = append(effects, "requests to "+display.FirstFew(g.Hosts)+verb)
	}
	switch {
	case g.HoldsConnections && (g.PublishesPorts || len(g.Hosts) == 0):
		effects = append(effects, "new connections"+verb)
	case g.PublishesPorts:
		effects = append(effects, "its published ports are closed")
	case len(g.Hosts) == 0:
		effects = append(effects, "it refuses connections")
	}
	if g.HoldsConnections && g.PublishesUDP {
		effects = append(effects, "its UDP ports are closed")
	}
	text := strings.Join(effects, " and ") + " until it has started"
	if g.StartSeconds > 0 {
		text += ", which took " + g.start().String() + " last time"
	}
	return text
}
