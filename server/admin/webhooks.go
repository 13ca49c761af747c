package admin

import (
	"context"
	"net/http"
)

// WebhookResult says whether a repository has got the webhook.
type WebhookResult struct {
	Repository string `json:"repository"`
	URL        string `json:"url"`
	Error      string `json:"error,omitempty"`
}

// AddWebhooks has the server on this host add its webhook to each repository on the Git host.
func (c Client) AddWebhooks(ctx context.Context) (results []WebhookResult, err error) {
	err = c.call(ctx, http.MethodPost, "/webhooks", nil, &results)
	return results, err
}

func (s *Server) addWebhooks(r *http.Request) (any, error) { return s.AddWebhooks(r.Context()) }
