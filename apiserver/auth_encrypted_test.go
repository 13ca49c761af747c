package apiserver_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP11EncryptedFieldsAreShownOnlyToReadersOfSecretValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestAPI(t, append(shopWithUsers(), oneRule("both", "get watch", "configmaps secrets"),
			bind("program", "both", "shop"), bind("named", "both", "shop"),
			oneRule("settings", "watch", "configmaps"), bind("program-unbound", "settings", "shop"))...)
		var watchers sync.WaitGroup
		sees := map[string]string{"program": canary, "program-unbound": "redacted", "named": "redacted"}
		for user, want := range sees {
			watchers.Go(func() {
				_, body := g.call(user, "GET /api/v1/namespaces/shop/configmaps?watch=true&timeoutSeconds=1", "")
				if !strings.Contains(body, `"url":"`+want) {
					t.Errorf("%s: %s, want %s", user, body, want)
				}
			})
		}
		synctest.Wait()
		settings := &corev1.ConfigMap{Data: map[string]string{"url": canary}}
		settings.Namespace, settings.Name = "shop", "encrypted"
		settings.Annotations = map[string]string{object.EncryptedAnnotation: `{"data": {"url": "digest"}}`}
		statetest.Update(t, g.Store, func(tx *state.Txn) { tx.Create(settings) })
		watchers.Wait()
	})
}
