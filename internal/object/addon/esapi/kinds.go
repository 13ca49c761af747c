// Package esapi defines the kinds of External Secrets Operator: their types, validation and columns. Start at
// ExternalSecrets.
package esapi

import (
	"cmp"
	_ "embed"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

//go:generate -command deepcopy-gen go run k8s.io/code-generator/cmd/deepcopy-gen@v0.37.4
//go:generate deepcopy-gen --output-file zz_generated.deepcopy.go --go-header-file ../../../../hack/boilerplate.txt .

//go:embed fields.txt
var fields string

var otherFields = strings.Fields(`auth authRef cert checkAndSet controller finalizers forwardInconsistent gcp iam jwt
	ldap manifest merge readYourWrites refreshInterval retrySettings sourceRef syncWindows templateFrom tls token
	userPass`)

// Tool holds what the kinds have in common. The other kinds of its API group are custom resources.
var Tool = addon.Tool{
	Version:       schema.GroupVersion{Group: "external-secrets.io", Version: "v1"},
	OtherVersions: []schema.GroupVersion{{Group: "external-secrets.io", Version: "v1beta1"}},
	Categories:    []string{"external-secrets"},
	Since:         6,
	Fields:        fields,
	OtherFields:   otherFields,
}

// ExternalSecrets describes ExternalSecrets.
var ExternalSecrets = addon.Kind{
	Tool:       &Tool,
	Name:       "ExternalSecret",
	Resource:   "externalsecrets",
	ShortNames: []string{"es"},
	New:        func() addon.Object { return new(ExternalSecret) },
	Default:    defaultExternalSecret,
	Validate:   validateExternalSecret,
	SecretName: []string{"spec.target.name", "metadata.name"},
	Cells:      externalSecretCells,
	Columns: []addon.Column{
		{Name: "StoreType", Description: "The kind of its store."},
		{Name: "Store", Description: "The name of its store."},
		{Name: "Refresh Interval", Description: "How often its values are fetched."},
		{Name: "Status", Description: "The result of the last refresh.", Live: true},
		{Name: "Ready", Description: "Whether the last refresh succeeded.", Live: true},
		{Name: "Last Sync", Description: "Time since the last successful refresh.", Live: true},
		{Name: "Message", Description: "The details of the last refresh.", Wide: true},
	},
}

// Stores describes SecretStores.
var Stores = addon.Kind{
	Tool:          &Tool,
	Name:          SecretStoreKind,
	Resource:      "secretstores",
	Referable:     true,
	ShortNames:    []string{"ss"},
	New:           func() addon.Object { return new(SecretStore) },
	Default:       defaultSecretStore,
	Validate:      validateSecretStore,
	RequiredLevel: storeRequiredLevel,
	Cells:         storeCells,
	Columns:       storeColumns,
}

// ClusterStores describes ClusterSecretStores.
var ClusterStores = addon.Kind{
	Tool:          &Tool,
	Name:          ClusterSecretStoreKind,
	Resource:      "clustersecretstores",
	Referable:     true,
	ShortNames:    []string{"css"},
	ClusterScoped: true,
	New:           func() addon.Object { return new(ClusterSecretStore) },
	Default:       defaultSecretStore,
	Validate:      validateSecretStore,
	RequiredLevel: storeRequiredLevel,
	Cells:         storeCells,
	Columns:       storeColumns,
}

// providersLevel is the storage format level that added the providers onepassword and kubernetes.
const providersLevel = 7

// storeRequiredLevel keeps a store out of the cluster while there are older servers, which would lose its provider.
func storeRequiredLevel(obj addon.Object) int {
	if p := &AsSecretStore(obj).Spec.Provider; p.OnePassword != nil || p.Kubernetes != nil {
		return providersLevel
	}
	return 0
}

var storeColumns = []addon.Column{
	addon.AgeColumn,
	{Name: "Provider", Description: "Where its values come from."},
	{Name: "Status", Description: "The result of the last connection.", Live: true},
	{Name: "Ready", Description: "Whether the last connection and login succeeded.", Live: true},
	{Name: "Message", Description: "Why they failed.", Wide: true},
}

func externalSecretCells(obj addon.Object) []any {
	e := obj.(*ExternalSecret)
	var lastSync any = "<none>"
	if e.Status.RefreshTime != nil {
		lastSync = *e.Status.RefreshTime
	}
	return []any{
		e.Spec.SecretStoreRef.Kind,
		e.Spec.SecretStoreRef.Name,
		cmp.Or(e.Spec.RefreshInterval, &metav1.Duration{}).Duration.String(),
		cmp.Or(e.Ready().Reason, "Pending"),
		addon.StatusCell(e.Ready()),
		lastSync,
		e.Ready().Message,
	}
}

func storeCells(obj addon.Object) []any {
	s := AsSecretStore(obj)
	return []any{
		s.CreationTimestamp,
		s.Spec.Provider.Name(),
		cmp.Or(s.Ready().Reason, "Unverified"),
		addon.StatusCell(s.Ready()),
		s.Ready().Message,
	}
}
