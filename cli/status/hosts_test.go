package status

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

// shopHosts are a name with two paths, one whose certificate is bad, and one that no node serves.
func shopHosts() []ingress.Name {
	until := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	return []ingress.Name{
		{
			Name:      "shop.example.com",
			Addresses: []string{"192.0.2.1", "2001:db8::1"},
			TTL:       60,
			Targets: []ingress.Target{
				{Path: "/api", Services: []string{"shop/api:80"}},
				{Path: "/", Services: []string{"shop/web:80"}},
			},
			Certificate: &ingress.CertificateState{Secret: "shop/tls", NotAfter: &until},
		},
		{
			Name:        "old.example.com",
			Addresses:   []string{"edge.example.net"},
			TTL:         300,
			Targets:     []ingress.Target{{Path: "/"}},
			Certificate: &ingress.CertificateState{Secret: "shop/old", NotAfter: &until, Problem: "it has expired"},
		},
		{
			Name:      ingress.AnyHost,
			Addresses: []string{"192.0.2.1"},
			Targets:   []ingress.Target{{Services: []string{"shop/rest:80"}}},
		},
		{Name: "nowhere.example.com", Targets: []ingress.Target{{Services: []string{"shop/web:80"}}}},
	}
}

func TestHostsAreListedWithTheirCertificates(t *testing.T) {
	var b strings.Builder
	if err := printHosts(&b, shopHosts()); err != nil {
		t.Fatal(err)
	}
	const want = `HOST                  ADDRESS                 PATH   BACKENDS       CERTIFICATE
shop.example.com      192.0.2.1,2001:db8::1   /api   shop/api:80    valid until 2027-03-01
                                              /      shop/web:80
old.example.com       edge.example.net        /      a redirect     shop/old: it has expired
*                     192.0.2.1                      shop/rest:80   -
nowhere.example.com                                  shop/web:80    -
`
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Error(diff)
	}
}

func TestHostsAsDNSRecords(t *testing.T) {
	var b strings.Builder
	if err := writeZone(&b, shopHosts()); err != nil {
		t.Fatal(err)
	}
	const zone = "shop.example.com.\t60\tIN\tA\t192.0.2.1\n" +
		"shop.example.com.\t60\tIN\tAAAA\t2001:db8::1\n" +
		"old.example.com.\t300\tIN\tCNAME\tedge.example.net.\n"
	if diff := cmp.Diff(zone, b.String()); diff != "" {
		t.Error(diff)
	}
	want := []endpoint{
		{"shop.example.com", 60, "A", []string{"192.0.2.1"}},
		{"shop.example.com", 60, "AAAA", []string{"2001:db8::1"}},
		{"old.example.com", 300, "CNAME", []string{"edge.example.net"}},
	}
	if diff := cmp.Diff(want, endpointsOf(shopHosts()).Spec.Endpoints); diff != "" {
		t.Error(diff)
	}
}
