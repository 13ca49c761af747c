package members

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recordableURL returns what a server's record may say about a URL that a level has added: nothing, as long as older
// servers may read it.
func recordableURL(r state.Reader, level int, url string) string {
	if tables.Level(r) < level {
		return ""
	}
	return url
}

// RecordPublicURLs records the URLs of the web UI and of the webhook, as soon as the storage format level allows it.
func (m *Members) RecordPublicURLs(ctx context.Context) error {
	if err := m.recordURL(ctx, object.HealthLevel, m.UIURL); err != nil {
		return err
	}
	return m.recordURL(ctx, object.WebhookLevel, m.WebhookURL)
}

func (m *Members) recordURL(ctx context.Context, level int, url string) error {
	if url == "" {
		return nil
	}
	if err := m.Store.Await(ctx, func(r state.Reader) bool { return tables.Level(r) >= level }); err != nil {
		return err
	}
	return m.ensureRecorded(ctx)
}
