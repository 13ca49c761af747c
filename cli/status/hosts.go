package status

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/lists"
)

// hostsOptions are the flags of `hosts`.
type hostsOptions struct {
	client.Connection
	output *output.Flag
}

// Output formats of `hosts` for DNS software.
const (
	zoneFormat     = "zone"
	endpointFormat = "dnsendpoint"
)

func HostsCommand() *cobra.Command {
	o := &hostsOptions{}
	cmd := &cobra.Command{
		Use:   "hosts",
		Short: "List the cluster's external hostnames",
		Long: `List the cluster's external hostnames, with their backend Services and the status of their
certificates. Hostnames come from Ingresses, Gateway routes, and the annotation
external-dns.alpha.kubernetes.io/hostname on Services of type LoadBalancer.

With -o zone, print DNS records for a zone file. With -o dnsendpoint, print a DNSEndpoint object for
external-dns with --source=crd.`,
		Example: `  # List all hostnames
  mainstay hosts

  # Write DNS records to a zone file
  mainstay hosts -o zone > hosts.zone

  # Print the hostnames that have a certificate problem
  mainstay hosts -o json | jq -r '.[] | select(.certificate.problem) | .name'`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.AddFlags(cmd)
	o.output = output.AddFlag(cmd, zoneFormat, endpointFormat)
	return cmd
}

func (o *hostsOptions) run(cmd *cobra.Command) error {
	c, err := o.Open()
	if err != nil {
		return err
	}
	names, err := readHosts(cmd.Context(), c)
	if err != nil {
		return err
	}
	w := cmd.OutOrStdout()
	switch {
	case o.output.IsStructured():
		return o.output.Encode(w, names)
	case o.output.String() == zoneFormat:
		return writeZone(w, names)
	case o.output.String() == endpointFormat:
		return output.WriteYAML(w, endpointsOf(names))
	case len(names) == 0:
		_, err = fmt.Fprintln(cmd.ErrOrStderr(), "No hostnames found in Ingresses, Gateways or LoadBalancer Services.")
		return err
	}
	return printHosts(w, names)
}

// readHosts returns the cluster's host names. The list is empty if the server is too old to have the endpoint.
func readHosts(ctx context.Context, c *client.Client) ([]ingress.Name, error) {
	names := []ingress.Name{}
	err := c.Get(ctx, client.Request{Path: "/mainstay/v1/hosts"}, &names)
	if client.IsNotFound(err) {
		return names, nil
	}
	return names, err
}

// printHosts prints a row for each path of each hostname.
func printHosts(w io.Writer, names []ingress.Name) error {
	rows := [][]output.Cell{output.PlainCells("HOST", "ADDRESS", "PATH", "BACKENDS", "CERTIFICATE")}
	for _, name := range names {
		host, addresses := name.Name, strings.Join(name.Addresses, ",")
		certificate := certificateColour(name.Certificate).Cell(certificateText(name.Certificate))
		for _, route := range name.Targets {
			backends := cmp.Or(strings.Join(route.Services, ", "), "a redirect")
			rows = append(rows, append(output.PlainCells(host, addresses, route.Path, backends), certificate))
			host, addresses, certificate = "", "", output.Cell{}
		}
	}
	return output.WriteGrid(w, "", rows)
}

func certificateText(c *ingress.CertificateState) string {
	switch {
	case c == nil:
		return "-"
	case c.Problem != "" && c.Secret != "":
		return c.Secret + ": " + c.Problem
	case c.Problem != "":
		return c.Problem
	}
	return "valid until " + c.NotAfter.UTC().Format("2006-01-02")
}

func certificateColour(c *ingress.CertificateState) output.Colour {
	if c != nil && c.Problem != "" {
		return output.Yellow
	}
	return ""
}

// hasDNSRecords reports whether a hostname can have DNS records.
func hasDNSRecords(name ingress.Name) bool {
	return name.Name != ingress.AnyHost && len(name.Addresses) > 0
}

// recordType returns the type of the DNS record that points to address.
func recordType(address string) string {
	addr, err := netip.ParseAddr(address)
	switch {
	case err != nil:
		return "CNAME"
	case addr.Is4():
		return "A"
	}
	return "AAAA"
}

// writeZone prints the hostnames as zone file records. The hostnames are fully qualified, so that any zone can include
// the records.
func writeZone(w io.Writer, names []ingress.Name) error {
	for _, name := range names {
		if !hasDNSRecords(name) {
			continue
		}
		for _, address := range name.Addresses {
			kind := recordType(address)
			if kind == "CNAME" {
				address = strings.TrimSuffix(address, ".") + "."
			}
			if _, err := fmt.Fprintf(w, "%s.\t%d\tIN\t%s\t%s\n", name.Name, name.TTL, kind, address); err != nil {
				return err
			}
		}
	}
	return nil
}

// dnsEndpoint is the subset of external-dns' DNSEndpoint that we need.
type dnsEndpoint struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Metadata   map[string]string `json:"metadata"`
	Spec       struct {
		Endpoints []endpoint `json:"endpoints"`
	} `json:"spec"`
}

type endpoint struct {
	DNSName    string   `json:"dnsName"`
	RecordTTL  int64    `json:"recordTTL"`
	RecordType string   `json:"recordType"`
	Targets    []string `json:"targets"`
}

func endpointsOf(names []ingress.Name) dnsEndpoint {
	e := dnsEndpoint{
		APIVersion: "externaldns.k8s.io/v1alpha1",
		Kind:       "DNSEndpoint",
		Metadata:   map[string]string{"name": "mainstay"},
	}
	e.Spec.Endpoints = []endpoint{}
	for _, name := range names {
		if !hasDNSRecords(name) {
			continue
		}
		for _, kind := range []string{"A", "AAAA", "CNAME"} {
			targets := without(name.Addresses, func(address string) bool { return recordType(address) != kind })
			if len(targets) > 0 {
				e.Spec.Endpoints = append(e.Spec.Endpoints, endpoint{name.Name, name.TTL, kind, targets})
			}
		}
	}
	return e
}

// hosts describes the cluster's host names. Those with a certificate problem come first.
func (p *printer) hosts(names []ingress.Name) []output.Cell {
	hasProblem := func(name ingress.Name) bool { return name.Certificate != nil && name.Certificate.Problem != "" }
	return cellsOf(preferring(names, hasProblem), shownItems, "mainstay hosts", func(name ingress.Name) output.Cell {
		text := name.Name + " routes to " + p.servicesText(name.Targets)
		if len(name.Addresses) == 0 {
			text += " · not served by any node"
		}
		if name.Certificate != nil {
			text += " · certificate " + certificateText(name.Certificate)
		}
		return certificateColour(name.Certificate).Cell(output.OneLine(text))
	})
}

// servicesText lists up to three distinct Services that a host routes to, and counts the rest.
func (p *printer) servicesText(routes []ingress.Target) string {
	var services []string
	for _, route := range routes {
		for _, service := range route.Services {
			service, _, _ = strings.Cut(service, ":")
			service = knownAs[*corev1.Service](p.find, service)
			services = lists.AppendNew(services, service)
		}
	}
	return cmp.Or(display.FirstFew(services), "a redirect")
}
