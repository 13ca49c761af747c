package alerts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/alerts/receiver"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// Status is the output of `mainstay alerts`.
type Status struct {
	Receivers []ReceiverStatus `json:"receivers"`
	Problems  []ProblemStatus  `json:"problems"` // the failing findings, the worst first
	// Waiting is true while no alerts are sent, because some server is too old.
	Waiting bool `json:"waiting,omitempty"`
}

// ReceiverStatus says how deliveries to one receiver go.
type ReceiverStatus struct {
	Name   string `json:"name"`
	Type   string `json:"type"`
	Firing int    `json:"firing"`
	Queued int    `json:"queued"`
	Error  string `json:"error,omitempty"`
}

// The values of ProblemStatus.Status.
const (
	StatusFiring   = "firing"
	StatusSilenced = "silenced"
	StatusPending  = "pending"
	StatusUnrouted = "unrouted" // no receiver wants the finding
)

// ProblemStatus says who is told of one finding.
type ProblemStatus struct {
	Status        string    `json:"status"`
	Severity      string    `json:"severity"`
	Subject       string    `json:"subject"` // the root, which silences match
	Cause         string    `json:"cause"`
	Receivers     []string  `json:"receivers,omitempty"` // those for which it fires
	SilencedUntil time.Time `json:"silencedUntil,omitzero"`
}

// Status returns the receivers and the problems, as far as this server knows them.
func (s *Service) Status() Status {
	view := s.Store.View()
	status := Status{Receivers: s.receivers(view), Problems: []ProblemStatus{}, Waiting: !hasRecords(view)}
	firingFor, pending := map[string][]string{}, map[string]bool{} // by subject
	for _, r := range status.Receivers {
		record, local := recordOf(view, r.Name), s.openLocalRecord(r.Name).load()
		for subject := range ownersOf(slices.Concat(record.Firing, local.Firing)) {
			firingFor[subject] = append(firingFor[subject], r.Name)
		}
		for _, p := range slices.Concat(record.Pending, local.Pending) {
			for _, subject := range p.Subjects {
				pending[subject] = true
			}
		}
	}
	for _, p := range problemsOf(s.Checks(), nil) {
		if p.State.IsFailing() {
			status.Problems = append(status.Problems, statusOf(p, firingFor, pending, settings(view).Silences))
		}
	}
	return status
}

func statusOf(
	p *problem, firingFor map[string][]string, pending map[string]bool, silences []object.AlertSilence,
) ProblemStatus {
	status := ProblemStatus{Severity: severityOf(p.State), Subject: cleanText(p.NameOf(p.Root))}
	status.Cause = cleanText(p.Cause)
	for _, subject := range p.subjects {
		status.Receivers = append(status.Receivers, firingFor[subject]...)
	}
	status.Receivers = slices.Compact(slices.Sorted(slices.Values(status.Receivers)))
	for _, silence := range silences {
		if isSilenced(p.Root, silence, time.Now()) && silence.Until.After(status.SilencedUntil) {
			status.SilencedUntil = silence.Until.Time
		}
	}
	switch {
	case len(status.Receivers) > 0:
		status.Status = StatusFiring
	case !status.SilencedUntil.IsZero():
		status.Status = StatusSilenced
	case slices.ContainsFunc(p.subjects, func(subject string) bool { return pending[subject] }):
		status.Status = StatusPending
	default:
		status.Status = StatusUnrouted
	}
	return status
}

func (s *Service) receivers(view state.Reader) []ReceiverStatus {
	list := []ReceiverStatus{}
	for _, r := range s.routes(view) {
		record := recordOf(view, r.Name)
		list = append(list, ReceiverStatus{
			Name:   r.Name,
			Type:   r.Type,
			Firing: len(record.Firing),
			Queued: len(record.Queue),
			Error:  record.Error,
		})
	}
	return list
}

// TestResult is the result of sending a test alert to one receiver.
type TestResult struct {
	Receiver string `json:"receiver"`
	Type     string `json:"type"`
	Error    string `json:"error,omitempty"`
}

// Test sends a test alert to the named receiver, or to all if name is "". It ignores routes and silences.
func (s *Service) Test(ctx context.Context, name string) ([]TestResult, error) {
	view := s.Store.View()
	routes, err := chooseRoutes(s.routes(view), name)
	if err != nil {
		return nil, err
	}
	results := make([]TestResult, len(routes))
	var sending sync.WaitGroup
	for i, r := range routes {
		sending.Go(func() {
			results[i] = TestResult{Receiver: r.Name, Type: r.Type}
			if err := s.sendTest(ctx, view, r); err != nil {
				results[i].Error = err.Error()
			}
		})
	}
	sending.Wait()
	return results, nil
}

func chooseRoutes(routes []route, name string) ([]route, error) {
	var names []string
	for _, r := range routes {
		if r.Name == name {
			return []route{r}, nil
		}
		names = append(names, r.Name)
	}
	switch {
	case len(routes) == 0:
		return nil, errors.New("no receiver is configured: add one to spec.alerts.receivers in mainstay.yaml; " +
			"see docs/guides/alerts.md")
	case name != "":
		return nil,
			fmt.Errorf("receiver %q not found: choose from %s", display.Shorten(name), strings.Join(names, ", "))
	}
	return routes, nil
}

func (s *Service) sendTest(ctx context.Context, view state.Reader, r route) error {
	target, err := s.target(view, r)
	if err != nil {
		return err
	}
	severity := object.SeverityWarning
	if len(r.Severities) > 0 && !slices.Contains(r.Severities, severity) {
		severity = object.SeverityCritical // so that it rings as a real one would
	}
	return target.Send(ctx, newMessage(view, []object.Alert{{
		ID:       fmt.Sprintf("test-%x", time.Now().UnixNano()),
		Subject:  r.part(),
		Reason:   receiver.TestReason,
		Severity: severity,
		Cause:    "this is a test alert for the receiver " + r.Name + "; there is nothing to do",
		Page:     "#/",
		StartsAt: storedTime(time.Now()),
	}}))
}
