package externalsecret

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestWebhookFollowsTheRule(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	listed, _ := netguard.ParseHosts([]string{server.Listener.Addr().String()})
	store, ref := &esapi.SecretStore{}, esapi.RemoteRef{Key: "db"}
	timeout := &metav1.Duration{Duration: time.Minute}
	store.Spec.Provider.Webhook = &esapi.WebhookProvider{URL: server.URL, Timeout: timeout}
	for name, tc := range map[string]struct {
		config Config
		want   string
	}{
		"no flags":   {Config{}, secretstore.ErrNotFound.Error()},
		"minimum":    {Config{Restricted: true}, "--secret-store-hosts"},
		"listed":     {Config{Restricted: true, Hosts: listed}, secretstore.ErrNotFound.Error()},
		"not listed": {Config{Hosts: netguard.Services()}, "--secret-store-hosts"},
	} {
		m := &manager{Config: tc.config, store: statetest.New(t)}
		client, err := m.newClient(&task{store: store, admitted: true})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		webhook := &secretstore.Webhook{Client: client, Spec: store.Spec.Provider.Webhook}
		err = webhook.Prepare(t.Context(), substitute, []esapi.RemoteRef{ref})
		if err == nil {
			_, err = webhook.Value(t.Context(), ref)
		}
		if !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}
