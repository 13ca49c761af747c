package object

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PreviewsLevel added spec.previews of the Cluster.
const PreviewsLevel = 9

// PreviewsListLevel allowed several entries in spec.previews.
const PreviewsListLevel = 10

// PreviewRequestsLevel added Preview.RequestedAt.
const PreviewRequestsLevel = 10

// PreviewLabel marks the objects and the Pods of a preview. Its value is Preview.Instance. See SettingsOf.
const PreviewLabel = "mainstay.dev/preview"

// PreviewCertificate names the wildcard Certificate of all previews, and its Secret. Both are in kube-system.
const PreviewCertificate = "previews-tls"

// MaxPreviews limits PreviewsSpec.Max.
const MaxPreviews = 50

// PreviewsSpecs has the settings of each project with previews. In JSON, a single entry is not put in a list.
type PreviewsSpecs []PreviewsSpec

// MarshalJSON implements json.Marshaler.
func (all PreviewsSpecs) MarshalJSON() ([]byte, error) {
	if len(all) == 1 {
		return json.Marshal(all[0])
	}
	return json.Marshal([]PreviewsSpec(all))
}

// UnmarshalJSON implements json.Unmarshaler.
func (all *PreviewsSpecs) UnmarshalJSON(text []byte) error {
	*all = nil
	if bytes.HasPrefix(text, []byte("{")) {
		text = fmt.Appendf(nil, "[%s]", text)
	}
	return json.Unmarshal(text, (*[]PreviewsSpec)(all))
}

// Field returns the path of an entry in the Cluster.
func (all PreviewsSpecs) Field(i int) string {
	if len(all) == 1 {
		return "spec.previews"
	}
	return fmt.Sprintf("spec.previews[%d]", i)
}

// Of returns the entry for the namespace of a preview, or nil.
func (all PreviewsSpecs) Of(namespace string) *PreviewsSpec {
	for i := range all {
		if all[i].Project == PreviewedProject(namespace) {
			return &all[i]
		}
	}
	return nil
}

// HasHost reports whether a host name is reserved for previews.
func (all PreviewsSpecs) HasHost(host string) bool {
	return slices.ContainsFunc(all, func(s PreviewsSpec) bool { return s.HasHost(host) })
}

// previewInfix separates the project from the number of the pull request in a preview's namespace.
const previewInfix = "-pr-"

// PreviewedProject returns the project that the preview in a namespace is a copy of.
func PreviewedProject(namespace string) string {
	return namespace[:max(0, strings.LastIndex(namespace, previewInfix))]
}

// PreviewsSpec asks for a running copy of a Compose project for each pull request.
type PreviewsSpec struct {
	Project  string `json:"project"`
	Domain   string `json:"domain"`
	EnvFile  string `json:"envFile,omitempty"`  // relative to --path
	DataFrom string `json:"dataFrom,omitempty"` // the project whose newest backups fill new volumes

	// Read the limits with WithDefaults.
	Max        int                `json:"max,omitempty"`
	Memory     *resource.Quantity `json:"memory,omitempty"`     // of one preview
	VolumeSize *resource.Quantity `json:"volumeSize,omitempty"` // of one volume
}

// WithDefaults returns a copy in which all limits are set. s may be nil.
func (s *PreviewsSpec) WithDefaults() PreviewsSpec {
	spec := *cmp.Or(s.DeepCopy(), &PreviewsSpec{})
	spec.Max = cmp.Or(spec.Max, 5)
	spec.Memory = cmp.Or(spec.Memory, new(resource.MustParse("2Gi")))
	spec.VolumeSize = cmp.Or(spec.VolumeSize, new(resource.MustParse("2Gi")))
	return spec
}

// Prefix begins the namespaces and the host names of the project's previews.
func (s *PreviewsSpec) Prefix() string { return s.Project + previewInfix }

// Namespace returns the namespace of a pull request's preview.
func (s *PreviewsSpec) Namespace(pull int) string { return fmt.Sprint(s.Prefix(), pull) }

// HasHost reports whether a host name is reserved for the project's previews.
func (s *PreviewsSpec) HasHost(host string) bool {
	label, domain, _ := strings.Cut(host, ".")
	return domain == s.Domain && strings.HasPrefix(label, s.Prefix())
}

// PreviewPhase is the state of the newest commit of a pull request.
type PreviewPhase string

// The phases of a Preview.
const (
	PreviewWaiting  PreviewPhase = "Waiting"
	PreviewRefused  PreviewPhase = "Refused" // an earlier commit may still run
	PreviewStarting PreviewPhase = "Starting"
	PreviewRunning  PreviewPhase = "Running"
	PreviewFailed   PreviewPhase = "Failed"
	PreviewExpired  PreviewPhase = "Expired"
	PreviewRemoving PreviewPhase = "Removing"
)

// Preview is what the cluster knows about the preview of one pull request.
type Preview struct {
	Namespace string       `json:"namespace"`
	Submodule string       `json:"submodule,omitempty"` // "" for the cluster's repository
	Pull      int          `json:"pull"`
	Branch    string       `json:"branch"`
	Head      string       `json:"head"`             // the pull request's newest commit
	PushedAt  metav1.Time  `json:"pushedAt"`         // when the cluster first saw Head
	Inputs    string       `json:"inputs,omitempty"` // identifies Head and the settings that it was last loaded with
	Phase     PreviewPhase `json:"phase"`
	Message   string       `json:"message,omitempty"`

	// RequestedAt orders the previews that wait for a place. It is zero while the pull request asks for none.
	RequestedAt metav1.Time `json:"requestedAt,omitzero"`

	// Instance is set while the namespace has anything of the preview. It differs after the preview has been removed,
	// so that its migrations run again.
	Instance string `json:"instance,omitempty"`
	// Deployed is nil before the first commit is applied, and once the removal has begun.
	Deployed *DeployedPreview `json:"deployed,omitempty"`
}

// DeployedPreview is the merge that a preview runs.
type DeployedPreview struct {
	Commit string      `json:"commit"`
	Base   string      `json:"base"` // the commit that production ran at the time
	At     metav1.Time `json:"at"`
	URL    string      `json:"url,omitempty"`
}

// PreviewIn returns the preview that owns a namespace, or nil.
func (s *ClusterStatus) PreviewIn(namespace string) *Preview {
	for i := range s.Previews {
		if p := &s.Previews[i]; p.Namespace == namespace && p.Instance != "" {
			return p
		}
	}
	return nil
}
