// Package scrape finds the targets of ServiceMonitors and PodMonitors, with the labels that the Prometheus operator
// gives them. It reads no store and scrapes nothing. Start at Parse.
package scrape

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// The group and kinds of monitors, and the path at which the API serves their targets.
const (
	Group          = "monitoring.coreos.com"
	ServiceMonitor = "ServiceMonitor"
	PodMonitor     = "PodMonitor"
	Path           = "/mainstay/v1/scrape-targets"
)

// Monitor is a ServiceMonitor or a PodMonitor.
type Monitor struct {
	Kind, Namespace, Name string

	spec      spec
	selector  labels.Selector
	endpoints []endpoint
}

// spec holds the fields that have an effect.
type spec struct {
	Selector          metav1.LabelSelector `json:"selector"`
	NamespaceSelector struct {
		Any        bool     `json:"any"`
		MatchNames []string `json:"matchNames"`
	} `json:"namespaceSelector"`
	JobLabel            string     `json:"jobLabel"`
	TargetLabels        []string   `json:"targetLabels"`
	PodTargetLabels     []string   `json:"podTargetLabels"`
	Endpoints           []endpoint `json:"endpoints"`
	PodMetricsEndpoints []endpoint `json:"podMetricsEndpoints"`
}

type endpoint struct {
	Port          string              `json:"port"`
	PortNumber    int32               `json:"portNumber"`
	TargetPort    *intstr.IntOrString `json:"targetPort"`
	Path          string              `json:"path"`
	Scheme        string              `json:"scheme"`
	Params        map[string][]string `json:"params"`
	Interval      string              `json:"interval"`
	ScrapeTimeout string              `json:"scrapeTimeout"`
	FilterRunning *bool               `json:"filterRunning"`
	Relabelings   []rule              `json:"relabelings"`
}

// FieldError is a field for which the Prometheus operator would reject a monitor.
type FieldError struct{ Field, Message string }

func (e *FieldError) Error() string { return e.Field + " " + e.Message }

// Parse returns a monitor. fields is a JSON object with its spec. The error never repeats a value.
func Parse(kind, namespace, name string, fields []byte) (*Monitor, *FieldError) {
	var object struct{ Spec spec }
	if err := json.Unmarshal(fields, &object); err != nil {
		return nil, &FieldError{"spec", "has a field of the wrong type" + typeErrorField(err)}
	}
	m := &Monitor{Kind: kind, Namespace: namespace, Name: name, spec: object.Spec}
	var err error
	if m.selector, err = metav1.LabelSelectorAsSelector(&m.spec.Selector); err != nil {
		return nil, &FieldError{"spec.selector", "is not a valid label selector"}
	}
	m.endpoints = m.spec.Endpoints
	if kind == PodMonitor {
		m.endpoints = m.spec.PodMetricsEndpoints
	}
	for i := range m.endpoints {
		if err := m.endpoints[i].prepare(); err != nil {
			err.Field = fmt.Sprintf("spec.%s[%d].%s", endpointsField(kind), i, err.Field)
			return nil, err
		}
	}
	return m, nil
}

func typeErrorField(err error) string {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		return ", at " + wrong.Field
	}
	return ""
}

func endpointsField(kind string) string {
	if kind == PodMonitor {
		return "podMetricsEndpoints"
	}
	return "endpoints"
}

// defaultTimeout is Prometheus' own. It refuses a target whose timeout is longer than its interval.
const defaultTimeout = model.Duration(10 * time.Second)

// prepare checks an endpoint, and sets its defaults.
func (e *endpoint) prepare() *FieldError {
	const notDuration = "must be a duration such as 30s"
	interval, err := model.ParseDuration(e.Interval)
	if err != nil && e.Interval != "" {
		return &FieldError{"interval", notDuration}
	}
	switch timeout, err := model.ParseDuration(e.ScrapeTimeout); {
	case err != nil && e.ScrapeTimeout != "":
		return &FieldError{"scrapeTimeout", notDuration}
	case interval > 0 && timeout > interval:
		return &FieldError{"scrapeTimeout", "must not be longer than the interval"}
	case interval > 0 && timeout == 0 && interval < defaultTimeout:
		e.ScrapeTimeout = e.Interval
	}
	for i := range e.Relabelings {
		if err := e.Relabelings[i].prepare(); err != nil {
			err.Field = fmt.Sprintf("relabelings[%d].%s", i, err.Field)
			return err
		}
	}
	return nil
}

// Selects reports whether the monitor selects a Service or a Pod.
func (m *Monitor) Selects(o metav1.Object) bool {
	inNamespace := o.GetNamespace() == m.Namespace
	if s := m.spec.NamespaceSelector; s.Any || len(s.MatchNames) > 0 {
		inNamespace = s.Any || slices.Contains(s.MatchNames, o.GetNamespace())
	}
	return inNamespace && m.selector.Matches(labels.Set(o.GetLabels()))
}

// OnlyNamespace returns the monitor's namespace if it selects nothing in others, and "" otherwise.
func (m *Monitor) OnlyNamespace() string {
	s := m.spec.NamespaceSelector
	if s.Any || slices.ContainsFunc(s.MatchNames, func(name string) bool { return name != m.Namespace }) {
		return ""
	}
	return m.Namespace
}
