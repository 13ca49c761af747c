// Package certapi defines cert-manager's Certificates and issuers: their types, validation and columns. Start at
// Certificates.
package certapi

import (
	"cmp"
	_ "embed"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

//go:generate -command deepcopy-gen go run k8s.io/code-generator/cmd/deepcopy-gen@v0.37.4
//go:generate deepcopy-gen --output-file zz_generated.deepcopy.go --go-header-file ../../../../hack/boilerplate.txt .

//go:embed fields.txt
var fields string

var otherFields = strings.Fields(`akamai auth azureDNS cloudDNS enableDurationFeature keystores
	literalSubject nameConstraints otherNames profile protocol signatureAlgorithm vault venafi webhook`)

// Tool holds what the kinds have in common. The other kinds of its API group are custom resources.
var Tool = addon.Tool{
	Version:     schema.GroupVersion{Group: "cert-manager.io", Version: "v1"},
	Categories:  []string{"cert-manager"},
	Since:       6,
	Fields:      fields,
	OtherFields: otherFields,
}

// Certificates describes ManagedCertificates.
var Certificates = addon.Kind{
	Tool:       &Tool,
	Name:       CertificateKind,
	Resource:   "certificates",
	ShortNames: []string{"cert", "certs"},
	New:        func() addon.Object { return new(ManagedCertificate) },
	Validate:   validateManagedCertificate,
	SecretName: []string{"spec.secretName"},
	Cells:      certificateCells,
	Columns: []addon.Column{
		{Name: "Ready", Description: "Whether its Secret holds a valid certificate that matches it.", Live: true},
		{Name: "Secret", Description: "The name of its Secret."},
		{Name: "Issuer", Description: "The name of its issuer.", Wide: true},
		{Name: "Status", Description: "The details of its state.", Wide: true, Live: true},
		addon.AgeColumn,
	},
}

// Issuers describes Issuers.
var Issuers = addon.Kind{
	Tool:       &Tool,
	Name:       IssuerKind,
	Resource:   "issuers",
	Referable:  true,
	ShortNames: []string{"iss"},
	New:        func() addon.Object { return new(Issuer) },
	Validate:   validateIssuer,
	Cells:      issuerCells,
	Columns:    issuerColumns,
}

// ClusterIssuers describes ClusterIssuers.
var ClusterIssuers = addon.Kind{
	Tool:          &Tool,
	Name:          ClusterIssuerKind,
	Resource:      "clusterissuers",
	Referable:     true,
	ShortNames:    []string{"ciss"},
	ClusterScoped: true,
	New:           func() addon.Object { return new(ClusterIssuer) },
	Validate:      validateIssuer,
	Cells:         issuerCells,
	Columns:       issuerColumns,
}

var issuerColumns = []addon.Column{
	{Name: "Ready", Description: "Whether it can sign certificates.", Live: true},
	{Name: "Status", Description: "The details of its state.", Wide: true, Live: true},
	addon.AgeColumn,
}

func certificateCells(obj addon.Object) []any {
	c := obj.(*ManagedCertificate)
	return []any{
		addon.StatusCell(c.Ready()),
		c.Spec.SecretName,
		c.Spec.IssuerRef.Name,
		cmp.Or(c.Issuing().Message, c.Ready().Message),
		c.CreationTimestamp,
	}
}

func issuerCells(obj addon.Object) []any {
	i := AsIssuer(obj)
	return []any{addon.StatusCell(i.Ready()), i.Ready().Message, i.CreationTimestamp}
}
