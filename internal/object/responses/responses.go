// Package responses defines how a node reports what it has seen of the HTTP responses of new Pods, and how a Pod
// is kept from counting as available meanwhile. Start at Report.
package responses

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// Condition exists on a Node while it has something to report.
const Condition = "HTTPResponses"

// Record is the message of Condition.
var Record = &record.Condition[Report]{Type: Condition}

const (
	// Patience is how long a new Pod may fail on requests before its commit fails. It may be warming up.
	Patience = time.Minute
	// Quiet is how long no request must have failed before failures count as over.
	Quiet = 10 * time.Second
)

// Report compares the responses of Pods with those of the Pods that served their Services before.
type Report struct {
	// Serving lists the ports that have served a page outside the router, by PortID.
	Serving []string `json:"serving,omitempty"`
	// Busy lists the Services that have recently served a page, so that a new Pod is worth waiting for, by ServiceID.
	Busy []string `json:"busy,omitempty"`
	// Endpoints lists the Pods that fail on pages that their predecessors served. Those without a Failure are new
	// and have served some, or have recovered.
	Endpoints []Endpoint `json:"endpoints,omitempty"`
	// Outages lists the Pods that keep failing on any request. That says nothing about their release.
	Outages []Endpoint `json:"outages,omitempty"`
	// Behind is like Endpoints for the Pods of a Compose project, but compares the pages of a Service that has a route,
	// before and after they were replaced. A Pod need not have anything to do with that Service.
	Behind []Endpoint `json:"behind,omitempty"`
	// Untried lists the Pods of Compose projects that get no requests yet, or only since a few seconds. It is empty
	// unless a Service is Busy.
	Untried []netip.Addr `json:"untried,omitempty"`
}

// IsZero reports whether there is nothing to report.
func (r Report) IsZero() bool {
	return len(r.Serving)+len(r.Busy)+len(r.Endpoints)+len(r.Outages)+len(r.Behind) == 0
}

// Of returns the report of a Node.
func Of(node *corev1.Node) Report {
	for i := range node.Status.Conditions {
		if c := &node.Status.Conditions[i]; c.Type == Condition {
			return Record.OrZero(c.Message)
		}
	}
	return Report{}
}

// Endpoint is a Pod of a Service.
type Endpoint struct {
	Service string     `json:"service"` // see ServiceID
	Address netip.Addr `json:"address"`
	Failure *Failure   `json:"failure,omitempty"`
}

// Failure is a run of failed requests.
type Failure struct {
	Status   int       `json:"status,omitempty"` // of the last response; 0 if there was none
	Since    time.Time `json:"since"`
	Last     time.Time `json:"last"` // rounded down by up to Precision, so that the report rarely changes
	Repeated bool      `json:"repeated,omitempty"`
	// NeverServed means that the Pod has only failed on most pages. Agents and routers of 0.5.0 lack it: they also list
	// errors in Report.Endpoints that may have any cause.
	NeverServed bool `json:"neverServed,omitempty"`
}

// String says what the Pod does.
func (f *Failure) String() string {
	if f.Status == 0 {
		return "does not respond"
	}
	return fmt.Sprint("responds with status ", f.Status)
}

// Duration returns how long requests have failed.
func (f *Failure) Duration() time.Duration { return f.Last.Sub(f.Since) }

// Precision returns how far Last may lag behind the last failed request.
func (f *Failure) Precision() time.Duration { return max(2*time.Second, f.Duration()/8) }

// ServiceID identifies a Service without naming it, because readers of Nodes need not be allowed to list Services.
func ServiceID(namespace, name string) string {
	h := fnv.New32a()
	h.Write([]byte(namespace + "/" + name))
	return fmt.Sprintf("%08x", h.Sum32())
}

// PortID identifies a port of the Pods of a Service.
func PortID(namespace, service string, port int32) string {
	return fmt.Sprint(ServiceID(namespace, service), ":", port)
}

// UnprovenAnnotation of a ready Pod keeps it from counting as available, so that a rollout stops no old Pod for it.
// It still gets requests.
const UnprovenAnnotation = "mainstay.dev/unproven"

// The values of UnprovenAnnotation.
const (
	Awaited = "AwaitingResponses"
	Failing = "FailingResponses"
)

// IsUnproven reports whether a Pod has UnprovenAnnotation.
func IsUnproven(pod *corev1.Pod) bool { return pod.Annotations[UnprovenAnnotation] != "" }

// IsFailing reports whether a Pod is unproven because it fails on requests.
func IsFailing(pod *corev1.Pod) bool { return pod.Annotations[UnprovenAnnotation] == Failing }
