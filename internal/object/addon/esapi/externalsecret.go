package esapi

import (
	"cmp"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// ExternalSecret describes a Secret whose values the leader fetches from a secret store.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ExternalSecret struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   ExternalSecretSpec   `json:"spec"`
	Status ExternalSecretStatus `json:"status,omitzero"`
}

// ExternalSecretSpec says what to fetch, how often, and what Secret to create from it.
// +k8s:deepcopy-gen=true
type ExternalSecretSpec struct {
	SecretStoreRef  SecretStoreRef   `json:"secretStoreRef"`
	Target          SecretTarget     `json:"target"`
	RefreshPolicy   string           `json:"refreshPolicy,omitempty"`
	RefreshInterval *metav1.Duration `json:"refreshInterval,omitempty"`
	Data            []RemoteValue    `json:"data,omitempty"`
	DataFrom        []RemoteValues   `json:"dataFrom,omitempty"`
}

// The policies of an ExternalSecret.
const (
	RefreshPeriodic    = "Periodic"
	RefreshOnChange    = "OnChange"
	RefreshCreatedOnce = "CreatedOnce"

	CreationOwner = "Owner"
	CreationNone  = "None"

	DeletionRetain = "Retain"
	DeletionDelete = "Delete"

	TemplateMerge = "Merge"
)

// DefaultRefreshInterval is the default of spec.refreshInterval.
const DefaultRefreshInterval = time.Hour

// SecretStoreRef names a SecretStore in the same namespace, or a ClusterSecretStore.
type SecretStoreRef struct {
	Name string `json:"name"`
	Kind string `json:"kind,omitempty"`
}

// SecretTarget describes the Secret that an ExternalSecret creates.
// +k8s:deepcopy-gen=true
type SecretTarget struct {
	Name           string          `json:"name,omitempty"`
	CreationPolicy string          `json:"creationPolicy,omitempty"`
	DeletionPolicy string          `json:"deletionPolicy,omitempty"` // applies when the store no longer has a value
	Immutable      bool            `json:"immutable,omitempty"`
	Template       *SecretTemplate `json:"template,omitempty"`
}

// SecretTemplate builds a Secret from the fetched values. The values of Data are Go templates.
// +k8s:deepcopy-gen=true
type SecretTemplate struct {
	Type          corev1.SecretType            `json:"type,omitempty"`
	EngineVersion string                       `json:"engineVersion,omitempty"`
	MergePolicy   string                       `json:"mergePolicy,omitempty"`
	Metadata      addon.SecretTemplateMetadata `json:"metadata,omitzero"`
	Data          map[string]string            `json:"data,omitempty"`
}

// RemoteValue fetches one key of the Secret.
type RemoteValue struct {
	SecretKey string    `json:"secretKey"`
	RemoteRef RemoteRef `json:"remoteRef"`
}

// RemoteRef names a value in a secret store.
type RemoteRef struct {
	Key                string `json:"key"`
	Property           string `json:"property,omitempty"`
	Version            string `json:"version,omitempty"`
	DecodingStrategy   string `json:"decodingStrategy,omitempty"`
	ConversionStrategy string `json:"conversionStrategy,omitempty"`
	MetadataPolicy     string `json:"metadataPolicy,omitempty"`
	NullBytePolicy     string `json:"nullBytePolicy,omitempty"`
}

// RemoteValues fetches several keys of the Secret. Exactly one of Extract and Find is set.
// +k8s:deepcopy-gen=true
type RemoteValues struct {
	Extract *RemoteRef   `json:"extract,omitempty"` // each property of one secret becomes a key
	Find    *RemoteFind  `json:"find,omitempty"`    // each matching secret becomes a key
	Rewrite []KeyRewrite `json:"rewrite,omitempty"`
}

// RemoteFind selects secrets by name and by tags.
// +k8s:deepcopy-gen=true
type RemoteFind struct {
	Path               string            `json:"path,omitempty"`
	Name               RemoteName        `json:"name,omitzero"`
	Tags               map[string]string `json:"tags,omitempty"`
	DecodingStrategy   string            `json:"decodingStrategy,omitempty"`
	ConversionStrategy string            `json:"conversionStrategy,omitempty"`
	NullBytePolicy     string            `json:"nullBytePolicy,omitempty"`
}

// RemoteName matches the names of secrets.
type RemoteName struct {
	Regexp string `json:"regexp,omitempty"`
}

// KeyRewrite renames keys. Exactly one field is set.
// +k8s:deepcopy-gen=true
type KeyRewrite struct {
	Regexp    *KeyRegexp    `json:"regexp,omitempty"`
	Transform *KeyTransform `json:"transform,omitempty"`
}

// KeyRegexp replaces each match of Source with Target.
type KeyRegexp struct {
	Source string `json:"source"`
	Target string `json:"target"`
}

// KeyTransform replaces a key with the output of a Go template, in which the key is .value.
type KeyTransform struct {
	Template string `json:"template"`
}

// ExternalSecretStatus holds the last refresh's result, which determines the schedule. It never depends on a value.
// +k8s:deepcopy-gen=true
type ExternalSecretStatus struct {
	Conditions  []metav1.Condition `json:"conditions,omitempty"`
	RefreshTime *metav1.Time       `json:"refreshTime,omitempty"` // the last successful refresh
	Failures    int32              `json:"failures,omitempty"`    // consecutive failures
	RetryTime   *metav1.Time       `json:"retryTime,omitempty"`   // the next attempt after a failure
	// SyncedResourceVersion identifies the spec and metadata of the last attempt. StoreVersion identifies its store and
	// the versions of the store's credentials.
	SyncedResourceVersion string `json:"syncedResourceVersion,omitempty"`
	StoreVersion          string `json:"storeVersion,omitempty"`
}

// The condition of ExternalSecrets and their stores, and its reasons for an ExternalSecret.
const (
	ReasonSecretSynced   = "SecretSynced"
	ReasonSecretError    = "SecretSyncedError"
	ReasonSecretDeleted  = "SecretDeleted"  // the store has no values, and the deletion policy is Delete
	ReasonSecretDeclared = "SecretDeclared" // the repository declares the Secret, so nothing is fetched
	ReasonNoTarget       = "NoTarget"       // the creation policy is None
)

// Ready returns the Ready condition. It is zero before the first attempt.
func (e *ExternalSecret) Ready() metav1.Condition {
	return addon.Condition(e.Status.Conditions, addon.ConditionReady)
}

// TargetName returns the name of the Secret, or "" if the ExternalSecret creates none.
func (e *ExternalSecret) TargetName() string {
	if e.Spec.Target.CreationPolicy == CreationNone {
		return ""
	}
	return cmp.Or(e.Spec.Target.Name, e.Name)
}

// ExternalSecretAnnotation on a Secret names the ExternalSecret that created it.
const ExternalSecretAnnotation = "mainstay.dev/external-secret"

// IsFetched reports whether obj is a Secret that an ExternalSecret created.
func IsFetched(obj addon.Object) bool {
	secret, ok := obj.(*corev1.Secret)
	return ok && secret.Annotations[ExternalSecretAnnotation] != ""
}
