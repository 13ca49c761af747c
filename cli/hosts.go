package cli

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// hostsOptions are the flags of `hosts`.
type hostsOptions struct {
	connection
	output *Output
}

// Output formats of `hosts` for DNS software.
const (
	zoneFormat     = "zone"
	endpointFormat = "dnsendpoint"
)

func hostsCommand() *cobra.Command {
	o := &hostsOptions{}
	cmd := &cobra.Command{
		Use:     "hosts",
		GroupID: GroupInspect,
		Short:   "List the cluster's external hostnames",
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
		Args: NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.addFlags(cmd)
	o.output = AddOutput(cmd, zoneFormat, endpointFormat)
	return cmd
}

func (o *hostsOptions) run(cmd *cobra.Command) error {
	c, err := o.open()
	if err != nil {
		return err
	}
	names, err := readHosts(cmd.Context(), c)
	if err != nil {
		return err
	}
	w := cmd.OutOrStdout()
	switch {
	case o.output.isStructured():
		return o.output.encode(w, names)
	case o.output.String() == zoneFormat:
		return writeZone(w, names)
	case o.output.String() == endpointFormat:
		return writeYAML(w, endpointsOf(names))
	case len(names) == 0:
		_, err = fmt.Fprintln(cmd.ErrOrStderr(), "No hostnames found in Ingresses, Gateways or LoadBalancer Services.")
		return err
	}
	return printHosts(w, names)
}

// readHosts returns the cluster's host names. The list is empty if the server is too old to have the endpoint.
func readHosts(ctx context.Context, c *client) ([]ingress.Name, error) {
	names := []ingress.Name{}
	err := c.get(ctx, request{path: "/mainstay/v1/hosts"}, &names)
	if isNotFound(err) {
		return names, nil
	}
	return names, err
}

// printHosts prints a row for each path of each hostname.
func printHosts(w io.Writer, names []ingress.Name) error {
	rows := [][]cell{plainCells("HOST", "ADDRESS", "PATH", "BACKENDS", "CERTIFICATE")}
	for _, name := range names {
		host, addresses := name.Name, strings.Join(name.Addresses, ",")
		certificate := cell{certificateText(name.Certificate), certificateColour(name.Certificate)}
		for _, route := range name.Targets {
			backends := strings.Join(route.Services, ", ")
			if backends == "" {
				backends = "a redirect"
			}
			rows = append(rows, append(plainCells(host, addresses, route.Path, backends), certificate))
			host, addresses, certificate = "", "", cell{}
		}
	}
	return writeGrid(w, "", rows)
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

func certificateColour(c *ingress.CertificateState) Colour {
	if c != nil && c.Problem != "" {
		return yellow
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
			var targets []string
			for _, address := range name.Addresses {
				if recordType(address) == kind {
					targets = append(targets, address)
				}
			}
			if len(targets) > 0 {
				e.Spec.Endpoints = append(e.Spec.Endpoints, endpoint{name.Name, name.TTL, kind, targets})
			}
		}
	}
	return e
}
