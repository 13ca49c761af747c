package ps

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
)

// Project is a row of `get projects`. Its JSON is stable.
type Project struct {
	Name     string        `json:"name"`
	Services map[State]int `json:"services"`
	Hosts    []string      `json:"hosts,omitempty"`
}

// Projects prints the Compose projects.
func (l *Lister) Projects(names []string) error {
	services, err := l.readServices()
	if err != nil {
		return err
	}
	byName := map[string]*Project{}
	for _, s := range services {
		if composeview.PartOf(s.traced) == nil {
			continue
		}
		p := cmp.Or(byName[s.Project], &Project{Name: s.Project, Services: map[State]int{}})
		p.Services[s.State]++
		p.Hosts = slices.Compact(slices.Sorted(slices.Values(append(p.Hosts, s.Hosts...))))
		byName[p.Name] = p
	}
	rows, err := named(slices.Collect(maps.Values(byName)), names, "project")
	if err != nil {
		return err
	}
	return printRows(l, rows, "project", "PROJECT", "SERVICES", "HOSTS")
}

func (p *Project) id() ID { return ID{Project: p.Name} }

func (p *Project) cells(time.Time) []output.Cell {
	var counts []string
	for _, state := range []State{Running, NotReady, Restarting, Waiting, Exited, Scheduled, Stopped} {
		if n := p.Services[state]; n > 0 {
			counts = append(counts, fmt.Sprintf("%d %s", n, state))
		}
	}
	return output.PlainCells(p.Name, strings.Join(counts, ", "), strings.Join(p.Hosts, ", "))
}
