package issuer

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/acme"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func parse[T any](namespace, name, spec string) *T {
	obj := new(T)
	text := "{metadata: {namespace: '" + namespace + "', name: " + name + "}, spec: {" + spec + "}}"
	return must(obj, yaml.UnmarshalStrict([]byte(text), obj))
}

// newChain returns a cluster with a self-signed CA, a CA issuer, and the Certificate shop/web.
func newChain(t *testing.T, fingerprint string) *state.Store {
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level, ClusterKey: fingerprint}}
	cluster.Name = "c"
	store := statetest.New(t, cluster)
	statetest.Put(t, store,
		parse[certapi.ClusterIssuer]("", "self", "selfSigned: {}"),
		parse[certapi.ManagedCertificate]("cert-manager", "root", `secretName: root, isCA: true, commonName: root,
 duration: 24h, privateKey: {algorithm: ECDSA}, issuerRef: {kind: ClusterIssuer, name: self}`),
		parse[certapi.ClusterIssuer]("", "ca", "ca: {secretName: root}"),
		parse[certapi.ManagedCertificate]("shop", "web", `secretName: web-tls, dnsNames: [shop.example.com],
 ipAddresses: [192.0.2.1], duration: 3h, usages: [server auth], privateKey: {algorithm: Ed25519},
 secretTemplate: {labels: {app: web}}, issuerRef: {kind: ClusterIssuer, name: ca}`))
	return store
}

// lead runs one leader's term.
func lead(t *testing.T, store *state.Store, keys *clusterkey.Ring, d time.Duration) {
	leadWith(t, store, Config{Keys: keys}, d)
}

func leadWith(t *testing.T, store *state.Store, cfg Config, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var wg sync.WaitGroup
	log := slog.New(slog.DiscardHandler)
	for _, o := range Operators(store, cfg, log) {
		wg.Go(func() { _ = o.Run(ctx, store, log) })
	}
	wg.Wait()
}

var webSecret = state.Key{Namespace: "shop", Name: "web-tls"}

func web(t *testing.T, store *state.Store) (*certapi.ManagedCertificate, *corev1.Secret) {
	t.Helper()
	c, _ := state.Get[*certapi.ManagedCertificate](store.View(), state.Key{Namespace: "shop", Name: "web"})
	secret, ok := state.Get[*corev1.Secret](store.View(), webSecret)
	if !ok || c.Ready().Status != "True" {
		t.Fatalf("the certificate is not ready: %+v", c.Status)
	}
	return c, secret
}

func verify(secret *corev1.Secret, ca []byte) error {
	pair, roots := must(tls.X509KeyPair(secret.Data["tls.crt"], secret.Data["tls.key"])), x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	_, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "shop.example.com"})
	return err
}

func TestCertificateIsRenewedAcrossLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newChain(t, "")
		if why := tables.SecretPending(store.View(), webSecret); !strings.Contains(why, "Certificate shop/web") {
			t.Errorf("Pods wait for %q", why)
		}
		lead(t, store, nil, time.Hour)
		_, first := web(t, store)
		if err := verify(first, first.Data["ca.crt"]); err != nil || first.Labels["app"] != "web" {
			t.Fatalf("labels %v, error %v", first.Labels, err)
		}
		lead(t, store, nil, 59*time.Minute)
		if c, _ := web(t, store); c.Status.Revision != 1 {
			t.Fatalf("a new leader has issued revision %d", c.Status.Revision)
		}
		lead(t, store, nil, 2*time.Minute)
		c, second := web(t, store)
		if c.Status.Revision != 2 || bytes.Equal(first.Data["tls.key"], second.Data["tls.key"]) {
			t.Fatalf("no new key after two thirds of the lifetime: %+v", c.Status)
		}
		lead(t, store, nil, 15*time.Hour) // the CA is renewed too
		_, last := web(t, store)
		err := verify(last, first.Data["ca.crt"])
		if err != nil || bytes.Equal(last.Data["ca.crt"], first.Data["ca.crt"]) {
			t.Errorf("ca.crt is unchanged, or the first one no longer works: %v", err)
		}
	})
}

func TestOnlyAChangedRequestIsIssuedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newChain(t, "")
		change := func(edit func(*certapi.ManagedCertificateSpec)) (*certapi.ManagedCertificate, *corev1.Secret) {
			c, _ := web(t, store)
			c = c.DeepCopy()
			edit(&c.Spec)
			statetest.Update(t, store, func(tx *state.Txn) { tx.Update(c) })
			lead(t, store, nil, time.Minute)
			return web(t, store)
		}
		lead(t, store, nil, time.Minute)
		c, secret := change(func(s *certapi.ManagedCertificateSpec) {
			s.SecretTemplate.Labels, s.AdditionalOutputFormats = nil, []certapi.OutputFormat{{Type: "DER"}}
		})
		if c.Status.Revision != 1 || len(secret.Labels) > 0 || secret.Data["key.der"] == nil {
			t.Errorf("revision %d, labels %v, %d keys", c.Status.Revision, secret.Labels, len(secret.Data))
		}
		_, secret = change(func(s *certapi.ManagedCertificateSpec) { s.URIs = []string{"spiffe://example.com/web"} })
		if leaf := parseCertificates(secret.Data["tls.crt"])[0]; len(leaf.URIs) != 1 || len(leaf.IPAddresses) != 1 {
			t.Errorf("URIs %v, addresses %v", leaf.URIs, leaf.IPAddresses)
		}
	})
}

func TestSelfSignedCASurvivesARebuild(t *testing.T) {
	age, _, err := agekey.Generate()
	text := must(clusterkey.Generate(must(age, err).Recipients()))
	file := must(clusterkey.Read(t.Context(), filetree.Files(map[string][]byte{clusterkey.Path: text}, "")))
	key, _ := file.Open(age)
	synctest.Test(t, func(t *testing.T) {
		keys, before, after := &clusterkey.Ring{}, newChain(t, file.Fingerprint), newChain(t, file.Fingerprint)
		lead(t, before, keys, time.Minute)
		if state.Len[*corev1.Secret](before.View()) > 0 {
			t.Fatal("a leader that has not read the cluster key made up a CA")
		}
		keys.Add(key)
		lead(t, before, keys, 2*time.Minute)
		lead(t, after, keys, time.Minute)
		_, old := web(t, before)
		_, rebuilt := web(t, after)
		if err := verify(rebuilt, old.Data["ca.crt"]); err != nil {
			t.Error(err)
		}
	})
}

func TestNetworkAllowsInternalAddressesOnlyIfListed(t *testing.T) {
	listed := Network{Hosts: must(netguard.ParseHosts([]string{"10.0.0.0/8"}))}
	for _, tc := range []struct {
		network Network
		address string
		want    error
	}{
		{Network{}, "192.0.2.1:443", nil},
		{Network{}, "127.0.0.1:443", errInternalAddress},
		{Network{}, "10.0.0.1:443", errInternalAddress},
		{Network{}, "100.64.0.1:443", errInternalAddress},
		{listed, "10.0.0.1:443", nil},
		{listed, "192.0.2.1:443", nil},
		{listed, "192.168.0.1:443", errInternalAddress},
		{Network{Trusted: true}, "10.0.0.1:443", nil},
		{Network{Trusted: true}, "[fe80::1]:80", errForbiddenAddress},
	} { // check only compares addresses
		if got := tc.network.check("ca.example.com", netip.MustParseAddrPort(tc.address)); got != tc.want {
			t.Errorf("%+v, %s: got %v, want %v", tc.network, tc.address, got, tc.want)
		}
	}
}

func TestHTTP01IsRefusedForAnotherNamespacesHost(t *testing.T) {
	store := newChain(t, "")
	statetest.Put(t, store,
		parse[certapi.ClusterIssuer]("", "acme", "acme: {solvers: [{http01: {}}]}"),
		parse[networkingv1.Ingress]("shop", "web", `rules: [{host: shop.example.com, http: {paths: [
 {path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]`))
	for namespace, refused := range map[string]bool{"shop": false, "blog": true} {
		c := parse[certapi.ManagedCertificate](namespace, "c",
			"secretName: c, dnsNames: [Shop.example.com], issuerRef: {kind: ClusterIssuer, name: acme}")
		statetest.Put(t, store, c)
		if err := checkHosts(store.View(), new(manager).taskOf(store.View(), c, time.Now())); (err != nil) != refused {
			t.Errorf("%s: %v", namespace, err)
		}
	}
}

func TestFailedRenewalKeepsTheSecretAndBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newChain(t, "")
		lead(t, store, nil, time.Minute)
		_, first := web(t, store)
		setCAKey := func(key []byte) (old []byte) {
			statetest.Update(t, store, func(tx *state.Txn) {
				root, _ := state.Get[*corev1.Secret](tx, state.Key{Namespace: "cert-manager", Name: "root"})
				root = root.DeepCopy()
				old, root.Data["tls.key"] = root.Data["tls.key"], key
				tx.Update(root)
			})
			return old
		}
		good := setCAKey([]byte("damaged"))
		lead(t, store, nil, 2*time.Hour+20*time.Minute) // attempts at 0, 2, 6 and 14 minutes after it is due
		c, kept := web(t, store)
		if kept.ResourceVersion != first.ResourceVersion || c.Status.FailedIssuanceAttempts != 4 ||
			!strings.Contains(c.Issuing().Message, "not a private key") {
			t.Fatalf("the Secret has changed, or the status is wrong: %+v", c.Status)
		}
		lead(t, store, nil, 45*time.Minute)
		if c, _ = state.Get[*certapi.ManagedCertificate](store.View(), state.KeyOf(c)); c.Ready().Reason != "Expired" {
			t.Errorf("after its lifetime, it is %+v", c.Ready())
		}
		setCAKey(good)
		lead(t, store, nil, time.Minute)
		if c, _ = web(t, store); c.Status.Revision != 2 || c.Status.FailedIssuanceAttempts != 0 {
			t.Errorf("the repair does not end the backoff: %+v", c.Status)
		}
	})
}

func TestRenewalFollowsRenewBefore(t *testing.T) {
	for spec, want := range map[string]time.Duration{
		"renewBefore: 30m":          150 * time.Minute,
		"renewBeforePercentage: 50": 90 * time.Minute,
		"renewBefore: 179m59s":      minGap,
	} {
		synctest.Test(t, func(t *testing.T) {
			store := newChain(t, "")
			c := parse[certapi.ManagedCertificate]("shop", "db", spec+`, secretName: db, commonName: db, duration: 3h,
 privateKey: {algorithm: Ed25519}, issuerRef: {kind: ClusterIssuer, name: self}`)
			statetest.Put(t, store, c)
			lead(t, store, nil, minGap/2)
			c, _ = state.Get[*certapi.ManagedCertificate](store.View(), state.KeyOf(c))
			if got := c.Status.RenewalTime.Sub(c.Status.NotBefore.Time); got != want {
				t.Errorf("%s: renewal starts after %v, want %v", spec, got, want)
			}
		})
	}
}

func TestFailedValidationBacksOffToADay(t *testing.T) {
	failing := &task{ManagedCertificate: &certapi.ManagedCertificate{}}
	for attempts, want := range map[int32]time.Duration{1: 2 * time.Minute, 7: 128 * time.Minute, 500: 24 * time.Hour} {
		failing.Status.FailedIssuanceAttempts = attempts
		if got := failing.waitAfter(acme.Error{ValidationFailed: true}); got != want {
			t.Errorf("after %d attempts, the wait is %s, want %s", attempts, got, want)
		}
		if got := failing.waitAfter(acme.Error{CAProblem: true}); got != 0 {
			t.Errorf("an outage of the CA adds a wait of %s", got)
		}
	}
}
