package receiver

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	// firingLifetime is how long Alertmanager keeps an alert that is not sent again. It outlasts a restart of all
	// servers, which would otherwise resolve every alert.
	firingLifetime = 15 * time.Minute
	// briefLifetime applies to an alert that is already over when Alertmanager first hears of it. Alertmanager only
	// notifies of alerts that are still firing after its group_wait, by default 30s.
	briefLifetime = 2 * time.Minute
	// clockSkew is subtracted from the end of an alert. Alertmanager ignores an earlier end that is in its future.
	clockSkew = time.Second
)

// postableAlert is an alert of Alertmanager's API v2. Its labels are its identity.
type postableAlert struct {
	Labels       map[string]string `json:"labels"`
	Annotations  map[string]string `json:"annotations"`
	StartsAt     time.Time         `json:"startsAt"`
	EndsAt       time.Time         `json:"endsAt"`
	GeneratorURL string            `json:"generatorURL,omitempty"`
}

func alertmanagerURL(u *url.URL) *url.URL {
	const endpoint = "/api/v2/alerts"
	u.Path, u.RawPath = strings.TrimSuffix(strings.TrimRight(u.Path, "/"), endpoint)+endpoint, ""
	return u
}

// alertmanagerBody lists the alerts that have ended, and all that are firing.
func alertmanagerBody(m Message) []postableAlert {
	list := []postableAlert{}
	for _, a := range m.Changes {
		if a.IsUpdate() && a.EndsAt == nil { // its labels have changed, so the warning is another alert there
			list = append(list, postable(m, replacedWarning(a), m.Now.Add(-clockSkew)))
		}
	}
	for _, a := range m.latest() {
		isNew := func(b object.Alert) bool { return b.ID == a.ID && b.Severity == a.Severity && b.EndsAt == nil }
		switch {
		case slices.ContainsFunc(m.Firing, hasID(a.ID)):
		case slices.ContainsFunc(m.Changes, isNew):
			list = append(list, postable(m, a, m.Now.Add(briefLifetime)))
		default:
			list = append(list, postable(m, a, a.EndsAt.Add(-clockSkew)))
		}
	}
	for _, a := range m.Firing {
		list = append(list, postable(m, a, m.Now.Add(firingLifetime)))
	}
	return list
}

// replacedWarning returns an alert with the labels that it had before its last update.
func replacedWarning(a object.Alert) object.Alert {
	a.Severity = object.SeverityWarning
	if old := a.Replaces; old.Subject != "" {
		a.Subject = old.Subject
		a.Namespace, a.Reason = old.Namespace, old.Reason
	}
	return a
}

func postable(m Message, a object.Alert, endsAt time.Time) postableAlert {
	if endsAt.Before(a.StartsAt.Time) { // Alertmanager would reject the whole request
		endsAt = a.StartsAt.Time
	}
	labels := map[string]string{
		"alertname": "Mainstay" + a.Reason,
		"alert_id":  a.ID,
		"cluster":   m.Cluster,
		"namespace": a.Namespace,
		"severity":  a.Severity,
		"subject":   a.Subject,
	}
	annotations := map[string]string{"summary": a.Cause, "command": a.Command, "log_url": m.link(a.LogPage)}
	isEmpty := func(_, value string) bool { return value == "" }
	maps.DeleteFunc(labels, isEmpty)
	maps.DeleteFunc(annotations, isEmpty)
	return postableAlert{
		Labels:       labels,
		Annotations:  annotations,
		StartsAt:     a.StartsAt.UTC(),
		EndsAt:       endsAt.UTC(),
		GeneratorURL: m.link(a.Page),
	}
}
