package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
	"github.com/mainstay-cluster/mainstay/health"
)

const healthPath = "/mainstay/v1/health"

// errHealthUnsupported means that the server is older than the health API.
var errHealthUnsupported = errors.New("the server does not report health")

// readHealth returns the health of what the user may read: in one namespace, or in all if it is "". The request needs
// no quorum: see Report.Stale. The error wraps errHealthUnsupported if the server is too old, and is a 403 if the user
// may read nothing. Texts in the report must pass through oneLine before they are printed.
func readHealth(ctx context.Context, c *client, namespace string) (health.Report, error) {
	var report health.Report
	if err := c.get(ctx, healthRequest(namespace), &report); err != nil {
		return health.Report{}, c.explainHealthError(err)
	}
	return report, c.checkReport(report)
}

func healthRequest(namespace string) request {
	r := request{path: healthPath, query: url.Values{}}
	if namespace != "" {
		r.query.Set("namespace", namespace)
	}
	return r
}

// checkReport returns an error unless a report has a known state. Anything else would count as not failing.
func (c *client) checkReport(report health.Report) error {
	if report.State != health.Healthy && report.State != health.Progressing && !report.State.IsFailing() {
		return fmt.Errorf("the server %s reports the unknown state %q: compare the versions with `mainstay version`",
			c.server().Host, report.State)
	}
	return nil
}

// explainHealthError recognizes a missing namespace and an older server. An older server responds with 404, or with
// 403 if no role of the user allows the unknown path.
func (c *client) explainHealthError(err error) error {
	var apiErr apiError
	switch {
	case !errors.As(err, &apiErr):
		return err
	case isNotFound(err) && apiErr.status.Details != nil && apiErr.status.Details.Name != "":
		return Negativef("namespace %q not found", apiErr.status.Details.Name)
	case isNotFound(err), isForbidden(err) && forbiddenCause(apiErr.status).Type == cause.RequestDenied:
		const text = "the server %s is too old to report health: upgrade it, or use `mainstay status`"
		return explain(errHealthUnsupported, text, c.server().Host)
	}
	return err
}
