package secretstore

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
)

func TestKubernetesSelectsValues(t *testing.T) {
	secrets := map[string]*corev1.Secret{
		"db":  {Data: map[string][]byte{"tls.crt": []byte("<pem>")}},
		"app": {Data: map[string][]byte{"config": []byte(`{"hosts": ["a"]}`)}},
	}
	secrets["db"].Name, secrets["app"].Name = "db", "app"
	secrets["db"].Labels = map[string]string{"share": "yes"}
	k := &Kubernetes{
		Get:  func(name string) (*corev1.Secret, error) { return secrets[name], nil },
		List: func() ([]*corev1.Secret, error) { return []*corev1.Secret{secrets["app"], secrets["db"]}, nil },
	}
	text := func(value any, err error) string {
		if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("%s", value)
	}
	ctx := t.Context()
	for i, tc := range []struct{ got, want string }{
		{text(k.Value(ctx, refOf("db"))), `{"tls.crt":"<pem>"}`},
		{text(k.Value(ctx, refOf("db tls.crt"))), "<pem>"},
		{text(k.Value(ctx, refOf("app config.hosts.0"))), "a"},
		{text(k.Value(ctx, refOf("app none"))), errNoProperty.Error()},
		{text(k.Values(ctx, refOf("db"))), "map[tls.crt:<pem>]"},
		{text(k.Values(ctx, refOf("app config"))), `map[hosts:["a"]]`},
		{text(k.Values(ctx, refOf("db tls.crt"))), errNotObject.Error()},
		{text(k.Find(ctx, &esapi.RemoteFind{Tags: secrets["db"].Labels})), `map[db:{"tls.crt":"<pem>"}]`},
		{text(k.Find(ctx, &esapi.RemoteFind{Name: esapi.RemoteName{Regexp: "^d"}})), `map[db:{"tls.crt":"<pem>"}]`},
		{text(k.Find(ctx, &esapi.RemoteFind{Name: esapi.RemoteName{Regexp: "^x"}})), "no Secret matches"},
	} {
		if tc.got != tc.want {
			t.Errorf("row %d: got %s, want %s", i, tc.got, tc.want)
		}
	}
}
