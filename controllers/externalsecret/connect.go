package externalsecret

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// loginTokenTTL is the lifetime of a service account token that is used for one login. It is the shortest that
// Kubernetes issues.
const loginTokenTTL = 10 * time.Minute

// checkStore returns why the task cannot use its store, or nil.
func (t *task) checkStore() error {
	switch {
	case t.store == nil:
		return errors.New("it does not exist, or is only stored: `mainstay status` says how to accept a deferred one")
	case t.store.Spec.Provider.Unsupported != "":
		return fmt.Errorf("its provider %s is not supported", t.store.Spec.Provider.Unsupported)
	case !t.admitted:
		return errors.New("its conditions do not allow this namespace")
	}
	for _, ref := range t.store.References() {
		id := t.resolve(ref.Kind, ref.Namespace, ref.Name)
		obj := t.referenced[id]
		switch {
		case obj == nil:
			return fmt.Errorf("%s %s does not exist", id.kind, id.key)
		case ref.Labeled && obj.GetLabels()[esapi.WebhookSecretLabel] != "webhook":
			return fmt.Errorf("%s %s lacks the label %s: webhook", id.kind, id.key, esapi.WebhookSecretLabel)
		case ref.Key != "" && len(valueOf(obj, ref.Key)) == 0:
			return fmt.Errorf("%s %s has no value for the key %s", id.kind, id.key, display.Shorten(ref.Key))
		}
	}
	return nil
}

// valueOf returns a key of a Secret or ConfigMap.
func valueOf(obj object.Object, key string) []byte {
	if configMap, ok := obj.(*corev1.ConfigMap); ok {
		return append([]byte(configMap.Data[key]), configMap.BinaryData[key]...)
	}
	return obj.(*corev1.Secret).Data[key]
}

// referencedSecret returns a Secret of the store. checkStore has made sure that it exists.
func (t *task) referencedSecret(ref *object.SecretKeyRef) *corev1.Secret {
	return t.referenced[t.resolve("Secret", ref.Namespace, ref.Name)].(*corev1.Secret)
}

func (m *manager) newClient(t *task) (*secretstore.Client, error) {
	if err := t.checkStore(); err != nil {
		return nil, err
	}
	ca, ref := t.store.CA()
	if ref != nil {
		provided := valueOf(t.referenced[t.resolve(ref.Type, ref.Namespace, ref.Name)], ref.Key)
		ca = slices.Concat(ca, []byte("\n"), provided)
	}
	if m.Dial != nil {
		return secretstore.NewClient(m.Dial, ca)
	}
	hosts := m.Hosts
	if len(hosts) == 0 && m.Restricted && t.store.Spec.Provider.Webhook != nil {
		hosts = netguard.Services()
	}
	return secretstore.NewClient(func(ctx context.Context, _, address string) (net.Conn, error) {
		return Dial(ctx, m.store.View(), hosts, address)
	}, ca)
}

// ErrNoService means that a host name ends in .svc, but does not name a Service.
var ErrNoService error = &secretstore.UnavailableError{Reason: "the store's host is not a Service with a cluster IP"}

// Dial connects to a host:port that a commit has chosen, if hosts allows it. The host may be a Service.
func Dial(ctx context.Context, r state.Reader, hosts netguard.Hosts, address string) (net.Conn, error) {
	host, address, err := resolveHost(r, address)
	if err != nil {
		return nil, err
	}
	return hosts.Only().DialAs(ctx, host, "tcp", address)
}

// resolveHost returns the full name of an address's host, and the address to dial. For a Service, that is its cluster
// IP. A name that ends in .svc never goes to DNS.
func resolveHost(r state.Reader, address string) (host, resolved string, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", "", err
	}
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if name, namespace, ok := strings.Cut(host, "."); ok {
		if _, isService := state.Get[*corev1.Service](r, state.Key{Namespace: namespace, Name: name}); isService {
			host += ".svc"
		}
	}
	if !strings.HasSuffix(host, ".svc") && !strings.HasSuffix(host, ".svc.cluster.local") {
		return host, address, nil
	}
	named := net.JoinHostPort(host, port)
	resolved, err = tables.ResolveService(r, named)
	if err != nil || resolved == named {
		return "", "", ErrNoService
	}
	return host, resolved, nil
}

func (m *manager) newProvider(ctx context.Context, t *task, client *secretstore.Client) (secretstore.Provider, error) {
	if spec, _ := t.store.Spec.Provider.KV(); spec != nil {
		return &secretstore.Vault{
			Client:  client,
			Spec:    spec,
			Session: m.session(t),
			Secret: func(ref *object.SecretKeyRef) string {
				return strings.TrimSpace(string(t.referencedSecret(ref).Data[ref.Key]))
			},
			AccountToken: func(ref *esapi.AccountRef) (string, error) { return m.accountToken(t, ref) },
		}, nil
	}
	if spec := t.store.Spec.Provider.OnePassword; spec != nil {
		ref := &spec.Auth.SecretRef.ConnectTokenSecretRef
		token := redact.NewSecret(strings.TrimSpace(string(t.referencedSecret(ref).Data[ref.Key])))
		return &secretstore.OnePassword{Client: client, Spec: spec, Token: token}, nil
	}
	if spec := t.store.Spec.Provider.Kubernetes; spec != nil {
		return t.clusterSecrets(m.store.View(), spec), nil
	}
	spec, secrets := t.store.Spec.Provider.Webhook, map[string]map[string][]byte{}
	for _, s := range spec.Secrets {
		if secrets[s.Name] == nil {
			secrets[s.Name] = map[string][]byte{}
		}
		maps.Copy(secrets[s.Name], t.referencedSecret(&s.SecretRef).Data)
	}
	webhook := &secretstore.Webhook{Client: client, Spec: spec, Secrets: secrets}
	return webhook, webhook.Prepare(ctx, m.render, remoteRefs(&t.Spec))
}

func remoteRefs(spec *esapi.ExternalSecretSpec) (refs []esapi.RemoteRef) {
	for _, entry := range spec.Data {
		refs = append(refs, entry.RemoteRef)
	}
	for _, from := range spec.DataFrom {
		if from.Extract != nil {
			refs = append(refs, *from.Extract)
		}
	}
	return refs
}

// accountToken returns a token of one of the store's ServiceAccounts. It is bound to no Pod.
func (m *manager) accountToken(t *task, ref *esapi.AccountRef) (string, error) {
	account := t.referenced[t.resolve("ServiceAccount", ref.Namespace, ref.Name)]
	binding := serviceaccount.Binding{
		Namespace: account.GetNamespace(),
		Account:   serviceaccount.Ref{Name: account.GetName(), UID: account.GetUID()},
	}
	audiences := ref.Audiences
	if len(audiences) == 0 {
		audiences = serviceaccount.APIAudiences()
	}
	return m.AccountKeys().SignFor(binding, audiences, time.Now(), loginTokenTTL)
}
