package setup

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// maxSummarized is how many services the table has at most. Beyond that, it has only those that publish a port.
const maxSummarized = 30

// printSummary prints what will run, and what its owner may not expect.
func (in *initializer) printSummary(w io.Writer) error {
	rows := [][]output.Cell{output.PlainCells("SERVICE", "IMAGE", "PUBLIC", "KEPT DATA")}
	heading, isLong := "What will run:", in.countServices() > maxSummarized
	switch {
	case isLong:
		heading = "The services that publish ports:"
	case len(in.problems) > 0 || len(in.set.Survey.Blockers) > 0:
		heading = "What will run, once `mainstay lint` passes:"
	}
	for _, p := range in.projects {
		for _, name := range p.ServiceNames() {
			if s := p.Services[name]; !isLong || len(publicPorts(p.Draft, s)) > 0 {
				rows = append(rows, in.summaryRow(p, s))
			}
		}
	}
	if len(rows) > 1 {
		fmt.Fprintln(w, "\n"+heading)
		if err := output.WriteGrid(w, "  ", rows); err != nil {
			return err
		}
		fmt.Fprintln(w, "What a service writes elsewhere is lost with each deploy, except in its image's VOLUMEs.")
	}
	for _, warning := range in.warnings {
		text := strings.Join(output.Wrap(output.OneLine(warning), textWidth), "\n  ")
		fmt.Fprintln(w, output.Yellow.Paint(w, "!"), text)
	}
	return nil
}

func (in *initializer) countServices() (n int) {
	for _, p := range in.projects {
		n += len(p.Services)
	}
	return n
}

func (in *initializer) summaryRow(p deployedProject, s types.ServiceConfig) []output.Cell {
	name := s.Name
	if len(in.projects) > 1 {
		name = p.Name + "/" + name
	}
	if p.isLoaded() && p.workloadOf(s) == nil {
		return output.PlainCells(name, "not run: built into Mainstay", "-", "-")
	}
	if p.ServiceSettings(s.Name).Schedule != "" {
		name += " (scheduled)"
	}
	image := p.imageText(p.builderOf(s))
	public := slices.Concat(hostsOf(p.Draft, s), publicPorts(p.Draft, s))
	cells := output.PlainCells(name, image, display.ListSome(public, 6, ", "), strings.Join(p.keptData(s), ", "))
	for i := range cells {
		cells[i].Text = output.OrDash(output.OneLine(cells[i].Text))
	}
	return cells
}

var ruleHost = regexp.MustCompile("Host\\(`([^`]+)`")

func hostsOf(d *project.Draft, s types.ServiceConfig) []string {
	hosts := d.ServiceSettings(s.Name).Host
	for name, value := range s.Labels {
		if !strings.HasPrefix(name, "traefik.http.routers.") || !strings.HasSuffix(name, ".rule") {
			continue
		}
		for _, match := range ruleHost.FindAllStringSubmatch(value, -1) {
			hosts = append(hosts, match[1])
		}
		if !ruleHost.MatchString(value) {
			hosts = append(hosts, value)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts)))
}

// publicPorts returns the ports that a service publishes on other addresses than loopback.
func publicPorts(d *project.Draft, s types.ServiceConfig) (ports []string) {
	if s.NetworkMode == "host" {
		return []string{"all its ports"}
	}
	for _, p := range s.Ports {
		if address, _ := netip.ParseAddr(p.HostIP); !address.IsLoopback() {
			number := cmp.Or(p.Published, fmt.Sprintf("%d (under another number)", p.Target))
			ports = append(ports, "port "+strings.TrimSuffix(number+"/"+p.Protocol, "/tcp"))
		}
	}
	return append(ports, unknownPublicPorts(d, s)...)
}

// unknownPublicPorts returns the entries of ports that may be public once their variables have values.
func unknownPublicPorts(d *project.Draft, s types.ServiceConfig) (ports []string) {
	for _, text := range d.UnknownPorts[s.Name] {
		if !strings.HasPrefix(text, "127.") {
			ports = append(ports, "port "+text)
		}
	}
	return ports
}
