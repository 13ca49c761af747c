package cli

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// SecretIssue is an ExternalSecret whose last refresh has failed.
type SecretIssue struct {
	Namespace   string       `json:"namespace"`
	Name        string       `json:"name"`
	Reason      string       `json:"reason"`
	RefreshTime *metav1.Time `json:"refreshTime,omitempty"` // the last successful refresh
}

// readSecretIssues returns nothing if the server is too old for ExternalSecrets, or if the user may not list them.
func (r *statusReader) readSecretIssues(ctx context.Context) error {
	all, _, err := list[*object.ExternalSecret](ctx, r.client, r.input.namespace, r.query)
	for _, e := range all {
		if symptom := health.ExternalSecretSymptom(e); symptom != nil {
			issue := SecretIssue{e.Namespace, e.Name, reasonOf(symptom), e.Status.RefreshTime}
			r.input.secretIssues = append(r.input.secretIssues, issue)
		}
	}
	return firstUnexpected(err)
}

// secretIssueReason names an ExternalSecret that fails, or returns "".
func secretIssueReason(issues []SecretIssue) string {
	if len(issues) == 0 {
		return ""
	}
	return "ExternalSecret " + issues[0].Namespace + "/" + issues[0].Name + " cannot be refreshed"
}

func secretCells(issues []SecretIssue) []cell {
	return cellsOf(issues, shownItems, "mainstay get externalsecrets -A", func(i SecretIssue) cell {
		return yellow.cell("ExternalSecret " + i.Namespace + "/" + i.Name + ": " + i.Reason)
	})
}
