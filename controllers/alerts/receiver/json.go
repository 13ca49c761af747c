package receiver

import "time"

// The statuses of a PayloadAlert.
const (
	StatusFiring   = "firing"
	StatusResolved = "resolved"
)

// Payload is what a json receiver gets.
type Payload struct {
	ID      string         `json:"id"`   // unchanged when the message is sent again
	Type    string         `json:"type"` // always "alerts"; the payload of a commit has no type
	Cluster string         `json:"cluster"`
	Alerts  []PayloadAlert `json:"alerts"` // oldest first
	Dropped int            `json:"dropped,omitempty"`
}

// PayloadAlert is one change of one alert.
type PayloadAlert struct {
	ID        string    `json:"id"` // the same when the alert fires, escalates and resolves
	Status    string    `json:"status"`
	Severity  string    `json:"severity"`
	Escalated bool      `json:"escalated,omitempty"`
	Subject   string    `json:"subject"`
	Namespace string    `json:"namespace,omitempty"`
	Reason    string    `json:"reason"`
	Cause     string    `json:"cause"`
	Command   string    `json:"command,omitempty"`
	URL       string    `json:"url,omitempty"`
	LogURL    string    `json:"logURL,omitempty"`
	StartsAt  time.Time `json:"startsAt"`
	EndsAt    time.Time `json:"endsAt,omitzero"`
}

func payloadOf(m Message) Payload {
	p := Payload{ID: m.ID(), Type: "alerts", Cluster: m.Cluster}
	p.Dropped = m.Dropped
	for _, a := range m.Changes {
		entry := PayloadAlert{
			ID:        a.ID,
			Status:    StatusFiring,
			Severity:  a.Severity,
			Escalated: a.Escalated,
			Subject:   a.Subject,
			Namespace: a.Namespace,
			Reason:    a.Reason,
			Cause:     a.Cause,
			Command:   a.Command,
			URL:       m.link(a.Page),
			LogURL:    m.link(a.LogPage),
			StartsAt:  a.StartsAt.UTC(),
		}
		if a.EndsAt != nil {
			entry.Status, entry.EndsAt = StatusResolved, a.EndsAt.UTC()
		}
		p.Alerts = append(p.Alerts, entry)
	}
	return p
}
