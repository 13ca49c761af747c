package object

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GroupVersion is the API group and version of Mainstay's own kinds.
var GroupVersion = schema.GroupVersion{Group: "mainstay.dev", Version: "v1alpha1"}

// The phases of a Revision. A commit is Rejected, Held, or Active until it reaches one of the last three.
const (
	RevisionRejected   = "Rejected"
	RevisionHeld       = "Held" // it would delete much, and no person has confirmed that; since format level 3
	RevisionActive     = "Active"
	RevisionConverged  = "Converged"
	RevisionFailed     = "Failed"
	RevisionSuperseded = "Superseded"
)

// Revision is a Git commit as the cluster knows it. It is cluster-scoped and named by the abbreviated commit.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Revision struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   RevisionSpec   `json:"spec"`
	Status RevisionStatus `json:"status,omitempty"`
}

// RevisionSpec is what Git says about the commit. It never changes, except for Sequence when a commit becomes the head
// or comes into force again.
// +k8s:deepcopy-gen=true
type RevisionSpec struct {
	Commit     string      `json:"commit"` // full hash
	Author     string      `json:"author"` // name <email>
	Subject    string      `json:"subject"`
	CommitTime metav1.Time `json:"commitTime"`
	Branch     string      `json:"branch"`
	Sequence   int64       `json:"sequence"`            // the order in which the cluster saw them, from 1
	MayDelete  int32       `json:"mayDelete,omitempty"` // how many objects its message lets it delete
}

// RevisionStatus says how far the cluster has come with the commit.
// +k8s:deepcopy-gen=true
type RevisionStatus struct {
	Phase       string       `json:"phase,omitempty"`
	Message     string       `json:"message,omitempty"` // why it has not Converged yet, is Held, or Failed
	FetchedAt   *metav1.Time `json:"fetchedAt,omitempty"`
	ActivatedAt *metav1.Time `json:"activatedAt,omitempty"`
	EndedAt     *metav1.Time `json:"endedAt,omitempty"` // Rejected, Held, Converged, Failed or Superseded
	Created     int32        `json:"created"`           // for a Held commit, the counts say what it would do
	Changed     int32        `json:"changed"`
	Deleted     int32        `json:"deleted"`
	Untouched   int32        `json:"untouched"`
	Problems    []Problem    `json:"problems,omitempty"` // the first 50
	ProblemsAll int32        `json:"problemsTotal,omitempty"`
	Confirm     string       `json:"confirm,omitempty"` // the line of a commit's message that lets a Held one pass

	// Fallback is the revision to roll back to if this one fails, or "" if none is known to work. After a rollback, the
	// restored revision is its own fallback, because no better one is known.
	Fallback string `json:"fallback,omitempty"`
	// TakenBack means that the revision has failed, and Fallback is in force again. It is never tried again.
	TakenBack bool `json:"takenBack,omitempty"`
}

// MayBeTakenBack reports whether another revision would come into force again if this one, which is in force, failed.
func (r *Revision) MayBeTakenBack() bool {
	return r.Status.Phase != RevisionConverged && r.Status.Fallback != "" && r.Status.Fallback != r.Name
}

// WasRefused reports whether the commit changed nothing: it was Rejected or Held.
func (r *Revision) WasRefused() bool {
	return r.Status.Phase == RevisionRejected || r.Status.Phase == RevisionHeld
}

// Problem is one reason to reject a commit, or one object that a Held commit would delete. It never contains a value
// from a Secret.
// +k8s:deepcopy-gen=true
type Problem struct {
	Path    string `json:"path"`
	Line    int    `json:"line,omitempty"`   // 1-based; 0 if the problem is the whole file
	Column  int    `json:"column,omitempty"` // 1-based, in characters; 0 if unknown
	Object  string `json:"object,omitempty"` // Kind namespace/name; "" if unknown
	Field   string `json:"field,omitempty"`  // the path of the field; "" if the problem is not a field
	Message string `json:"message"`
}

// String formats a problem as compilers do: path:line:column: object: field: message. Unknown parts are left out, and
// there is no newline at the end.
func (p Problem) String() string {
	var b strings.Builder
	b.WriteString(p.Path)
	if p.Line > 0 {
		fmt.Fprintf(&b, ":%d", p.Line)
		if p.Column > 0 {
			fmt.Fprintf(&b, ":%d", p.Column)
		}
	}
	for _, part := range []string{p.Object, p.Field, p.Message} {
		if part != "" {
			b.WriteString(": " + part)
		}
	}
	return b.String()
}

// Text formats a problem as `mainstay lint` prints it: path:line:column: field: message (object). All characters are
// printable, even if the text is from a repository.
func (p Problem) Text() string {
	where := OneLine(p.Path)
	if p.Line > 0 {
		where += fmt.Sprintf(":%d", p.Line)
		if p.Column > 0 {
			where += fmt.Sprintf(":%d", p.Column)
		}
	}
	what := OneLine(p.Message)
	if p.Field != "" {
		what = OneLine(p.Field) + ": " + what
	}
	if p.Object != "" {
		what += " (" + OneLine(p.Object) + ")"
	}
	if where == "" {
		return what
	}
	return where + ": " + what
}

// Source records where an object is declared and how. It has the object's namespace and the name <resource>.<name> (see
// SourceName). It exists as long as the repository declares the object.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Source struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec SourceSpec `json:"spec"`
}

// SourceSpec is one declaration.
// +k8s:deepcopy-gen=true
type SourceSpec struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	Commit     string `json:"commit"` // the commit that last changed the object, full hash
	Author     string `json:"author"`
	Path       string `json:"path"`
	Line       int    `json:"line"`
	// Declared is the object exactly as the repository declares it, as JSON, without defaults: the "last applied"
	// configuration of a three-way merge.
	Declared []byte `json:"declared,omitempty"`
}

// LastGood holds an object as the last converged revision declared it, if later revisions differ. It has the
// namespace, name and annotations of the object's Source. Its spec is empty if that revision did not declare the
// object. It never leaves the servers, because it may hold a Secret.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type LastGood struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec SourceSpec `json:"spec"`
}

// Cluster holds the cluster's own settings. A repository may declare it, in mainstay.yaml at the root of --path.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Cluster struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"` // the name is the cluster's id

	Spec   ClusterSpec   `json:"spec,omitempty"`
	Status ClusterStatus `json:"status,omitempty"`
}

// ClusterSpec has a default for every field.
// +k8s:deepcopy-gen=true
type ClusterSpec struct {
	PodCIDR     string `json:"podCIDR,omitempty"`     // default 10.244.0.0/16; each node takes a /24
	ServiceCIDR string `json:"serviceCIDR,omitempty"` // default 10.96.0.0/16
	// EvictAfter is how long a Pod stays on a node that is not Ready or unreachable, unless the Pod's own tolerations
	// say otherwise. The default is 5m.
	EvictAfter *metav1.Duration `json:"evictAfter,omitempty"`
	// StorageClasses maps classes that manifests name to classes of this cluster, such as gp2 to local.
	StorageClasses map[string]string `json:"storageClasses,omitempty"`
	// KeepVolumes is how long the data of a released volume is kept. The default is 720h; see KeepVolumes.
	KeepVolumes *metav1.Duration `json:"keepVolumes,omitempty"`
	// Forge says where the repository is hosted, if its URL does not show that.
	Forge *ForgeSpec `json:"forge,omitempty"`
	// PullRequests are patterns of references, such as refs/pull/*/head, or of branches. The cluster comments on each
	// matching pull request with its plan.
	PullRequests []string `json:"pullRequests,omitempty"`
	// HoldDeletions says whether a commit that would delete much is held until a person confirms it. The default is
	// what the cluster began with; see ClusterStatus.
	HoldDeletions *bool `json:"holdDeletions,omitempty"`
	// TakeBackFailures says whether the last revision that ran comes into force again when a later one fails.
	TakeBackFailures bool `json:"takeBackFailures,omitempty"`
	// LoadBalancer says how Services of type LoadBalancer are reached. Without it, every node answers on their ports.
	LoadBalancer *LoadBalancerSpec `json:"loadBalancer,omitempty"`
	// Router configures the routers that forward external HTTP requests to Services.
	Router *RouterSpec `json:"router,omitempty"`
	// Certificates names the CA that issues certificates for hosts. Without it, Git must declare all of them.
	Certificates *CertificatesSpec `json:"certificates,omitempty"`
	// Prometheus is where autoscalers read Pods and External metrics. Without it, they can use only cpu and memory.
	Prometheus *PrometheusSpec `json:"prometheus,omitempty"`
}

// LoadBalancerSpec is how Services of type LoadBalancer are reached.
// +k8s:deepcopy-gen=true
type LoadBalancerSpec struct {
	// Addresses is the pool for Services: single addresses, ranges such as 192.0.2.10-192.0.2.20, and CIDRs.
	Addresses []string `json:"addresses,omitempty"`
}

// RouterSpec has a default for every field.
// +k8s:deepcopy-gen=true
type RouterSpec struct {
	// NodeSelector selects the nodes that run a router. The default is every node.
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	AccessLog    bool              `json:"accessLog,omitempty"`  // log each request
	LogQueries   bool              `json:"logQueries,omitempty"` // also log query strings, which may contain passwords
	// TrustedProxies are the address ranges whose X-Forwarded-For and similar headers are trusted.
	TrustedProxies []string `json:"trustedProxies,omitempty"`
}

// ForgeSpec is the host of a repository. Each empty field is derived from the repository's location.
// +k8s:deepcopy-gen=true
type ForgeSpec struct {
	Kind string `json:"kind,omitempty"`
	URL  string `json:"url,omitempty"` // the repository's web page
}

// HoldsDeletions reports whether a commit that would delete much is held until a person confirms it.
func (c *Cluster) HoldsDeletions() bool {
	setting := cmp.Or(c.Spec.HoldDeletions, c.Status.HoldDeletions)
	return setting != nil && *setting
}

// clusterNeeds returns the format level that a Cluster's spec needs. A new Cluster carries its own level in
// its status.
func clusterNeeds(obj Object) int {
	c := obj.(*Cluster)
	if c.Spec.Prometheus != nil && c.Status.Level < workloadsLevel {
		return workloadsLevel
	}
	hasNew := c.Spec.StorageClasses != nil || c.Spec.KeepVolumes != nil || c.Spec.Forge != nil ||
		c.Spec.PullRequests != nil || c.Spec.HoldDeletions != nil || c.Status.HoldDeletions != nil ||
		c.Spec.TakeBackFailures || c.Spec.LoadBalancer != nil || c.Spec.Router != nil || c.Spec.Certificates != nil
	if !hasNew || c.Status.Level >= volumesLevel {
		return 0
	}
	return volumesLevel
}

// ClusterStatus is what the cluster knows about its repository. It is written only when something has changed, not at
// each poll.
// +k8s:deepcopy-gen=true
type ClusterStatus struct {
	// Store identifies the store that counts the versions. Versions of different stores cannot be compared.
	Store  string `json:"store,omitempty"`
	Repo   string `json:"repo,omitempty"` // without credentials
	Branch string `json:"branch,omitempty"`
	Path   string `json:"path,omitempty"`
	Head   string `json:"head,omitempty"` // the commit that the branch last pointed to, full hash
	// Revision is the name of the Revision in force: the last one that was not rejected, held or taken back.
	Revision string       `json:"revision,omitempty"`
	Error    string       `json:"error,omitempty"`   // why the repository cannot be read now; "" if it can
	ErrorAt  *metav1.Time `json:"errorAt,omitempty"` // when that began
	// Level is the highest format level that all servers have supported at the same time. It never goes down.
	Level int `json:"level,omitempty"`
	// HoldDeletions is the default for the spec's field. It is true in clusters that were created with this field. In
	// older clusters it is nil until a revision has recommended the setting, and then false.
	HoldDeletions *bool `json:"holdDeletions,omitempty"`

	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// The conditions of a Cluster.
const (
	// EvictionsPaused is True while so many nodes are not Ready that Pods are not evicted from them.
	EvictionsPaused = "EvictionsPaused"
	// MajorityLost is True after an operator has given up lost servers by hand. The message names them.
	MajorityLost = "MajorityLost"
	// ForgeSilent is True if the repository is on a forge, but the servers have no token to post there.
	ForgeSilent = "ForgeSilent"
	// Recovering is True while a server that lost its store waits for nodes to report what they run.
	Recovering = "Recovering"
)

// IsRecovering reports whether a server has lost its store and does not know yet what all nodes run.
func IsRecovering(c *Cluster) bool {
	return apimeta.IsStatusConditionTrue(c.Status.Conditions, Recovering)
}

// SourceName returns the name of the Source of an object of kind k.
func SourceName(k Kind, name string) string {
	if k.Custom {
		return SourceName(KindFor[*CustomObject](), k.StoredName(name))
	}
	return k.Resource + "." + name
}

// Hidden replaces every value that readers may not see.
const Hidden = "hidden by Mainstay"

func redactSecret(obj Object) Object {
	secret := *obj.(*corev1.Secret)
	secret.Data = make(map[string][]byte, len(secret.Data))
	for key := range obj.(*corev1.Secret).Data {
		secret.Data[key] = []byte(Hidden)
	}
	secret.StringData = nil
	// kubectl apply leaves a copy of the whole Secret in this annotation.
	if _, ok := secret.Annotations[corev1.LastAppliedConfigAnnotation]; ok {
		secret.Annotations = maps.Clone(secret.Annotations)
		secret.Annotations[corev1.LastAppliedConfigAnnotation] = Hidden
	}
	return &secret
}

func redactSource(obj Object) Object {
	source := *obj.(*Source)
	source.Spec.Declared = nil
	return &source
}
