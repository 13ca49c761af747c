package object

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
)

// AlertsSpec says who is told when something fails.
type AlertsSpec struct {
	// FireAfter is how long a problem must last before its alert fires. Read it with Delays.
	FireAfter *metav1.Duration `json:"fireAfter,omitempty"`
	// ResolveAfter is how long a problem must be gone before its alert resolves. Read it with Delays.
	ResolveAfter *metav1.Duration `json:"resolveAfter,omitempty"`
	Receivers    []AlertReceiver  `json:"receivers,omitempty"`
	Silences     []AlertSilence   `json:"silences,omitempty"`
	Heartbeat    *AlertHeartbeat  `json:"heartbeat,omitempty"`
}

// defaultAlertDelay outlasts a container's restart or an election.
const defaultAlertDelay = time.Minute

// Delays returns FireAfter and ResolveAfter, or their defaults. s may be nil.
func (s *AlertsSpec) Delays() (fireAfter, resolveAfter time.Duration) {
	fireAfter, resolveAfter = defaultAlertDelay, defaultAlertDelay
	if s != nil && s.FireAfter != nil {
		fireAfter = s.FireAfter.Duration
	}
	if s != nil && s.ResolveAfter != nil {
		resolveAfter = s.ResolveAfter.Duration
	}
	return fireAfter, resolveAfter
}

// The types of an AlertReceiver.
const (
	ReceiverAlertmanager = "alertmanager"
	ReceiverDiscord      = "discord"
	ReceiverEmail        = "email"
	ReceiverJSON         = "json"
	ReceiverNtfy         = "ntfy"
	ReceiverSlack        = "slack"
	ReceiverTeams        = "teams"
)

// The severities of an alert.
const (
	SeverityCritical = "critical" // something is Down
	SeverityWarning  = "warning"  // something is Degraded
)

// Names that no AlertReceiver may have, because other AlertRecords use them.
const (
	HeartbeatName = "heartbeat"
	WebhookPrefix = "webhook-" // for the lines of --webhooks
)

// AlertReceiver is a destination for alerts, and the route to it.
type AlertReceiver struct {
	Name string `json:"name,omitempty"` // the default is Type
	Type string `json:"type"`
	// SecretRef holds the whole address. No part of it comes from Git, so a commit cannot send a Secret elsewhere.
	SecretRef  SecretKeyRef `json:"secretRef"`
	Namespaces []string     `json:"namespaces,omitempty"` // if empty, the whole cluster
	Severities []string     `json:"severities,omitempty"` // if empty, all
}

// AlertSilence keeps alerts from firing for a while. It matches a problem's root cause. An empty field matches all.
type AlertSilence struct {
	Namespace string       `json:"namespace,omitempty"`
	Kind      string       `json:"kind,omitempty"`
	Name      string       `json:"name,omitempty"` // also a host name, or a part of the Cluster such as repository
	Until     *metav1.Time `json:"until,omitempty"`
	Comment   string       `json:"comment,omitempty"`
}

// AlertHeartbeat names a URL that the leader requests regularly.
type AlertHeartbeat struct {
	SecretRef SecretKeyRef `json:"secretRef"`
}

// AlertRecord holds the alerts of one receiver, so that a new leader continues where the last one stopped. It has the
// receiver's name, exists only while it has content, and never contains an address. The API does not serve it.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type AlertRecord struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec AlertRecordSpec `json:"spec"`
}

// AlertRecordSpec is the content of an AlertRecord.
type AlertRecordSpec struct {
	Namespaces []string       `json:"namespaces,omitempty"` // the receiver's, when the record was written
	Pending    []PendingAlert `json:"pending,omitempty"`
	Firing     []FiringAlert  `json:"firing,omitempty"`
	Queue      []Alert        `json:"queue,omitempty"` // undelivered changes, oldest first
	// Sending is how many entries of Queue the current message has. It keeps the message the same in each attempt.
	Sending int `json:"sending,omitempty"`
	// Dropped counts the resolved alerts that were removed from a full Queue.
	Dropped      int          `json:"dropped,omitempty"`
	Error        string       `json:"error,omitempty"` // why deliveries keep failing
	FailingSince *metav1.Time `json:"failingSince,omitempty"`
}

// PendingAlert is a problem that has not lasted long enough to fire.
type PendingAlert struct {
	Since    metav1.Time `json:"since"`
	Subjects []string    `json:"subjects"` // hashes of the affected subjects; sorted
}

// FiringAlert is an alert that has fired and not resolved.
type FiringAlert struct {
	Alert    Alert    `json:"alert"`
	Subjects []string `json:"subjects"` // as in PendingAlert
}

// Alert is what a receiver is told. ID and StartsAt do not change after it has fired.
type Alert struct {
	ID        string       `json:"id"`
	Subject   string       `json:"subject"` // where the problem began, such as "Deployment shop/web"
	Namespace string       `json:"namespace,omitempty"`
	Reason    string       `json:"reason,omitempty"`
	Severity  string       `json:"severity"`
	Escalated bool         `json:"escalated,omitempty"` // it fired as a warning, and is critical now
	Cause     string       `json:"cause"`
	Command   string       `json:"command,omitempty"`
	Page      string       `json:"page,omitempty"`    // the path of the finding in the web UI
	LogPage   string       `json:"logPage,omitempty"` // the path of the log that explains it
	StartsAt  metav1.Time  `json:"startsAt"`
	EndsAt    *metav1.Time `json:"endsAt,omitempty"` // nil while it fires

	Replaces ReplacedWarning `json:"replaces,omitzero"`
}

// ReplacedWarningLevel is the minimum storage format level at which an alert follows a new cause.
const ReplacedWarningLevel = 9

// ReplacedWarning is what an alert was about before it was sent again.
type ReplacedWarning struct {
	Subject   string `json:"subject"`
	Namespace string `json:"namespace,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// IsUpdate reports whether an alert follows a warning with the same ID.
func (a *Alert) IsUpdate() bool { return a.Escalated || a.Replaces.Subject != "" }

// SecretKeyRef names a key of a Secret.
type SecretKeyRef = esapi.SecretKeyRef
