package apiserver_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// This test uses client-go's real informer.
func TestInformerFollowsAndResumesAfterABrokenConnection(t *testing.T) {
	s := serve(t, apiserver.Config{}, shop()...)
	ctx, cancel := context.WithCancel(t.Context())
	informer := coreinformers.NewPodInformer(s.clientset(), "", 0, nil)
	seen := make(chan string, 64)
	if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(obj any) { seen <- "add " + obj.(*corev1.Pod).Name },
		UpdateFunc: func(_, obj any) { seen <- "update " + string(obj.(*corev1.Pod).Status.Phase) },
		DeleteFunc: func(any) { seen <- "delete" },
	}); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { informer.RunWithContext(ctx) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	expect := func(want ...string) {
		t.Helper()
		var got []string
		for range want {
			select {
			case change := <-seen:
				got = append(got, change)
			case <-time.After(2 * time.Minute):
				t.Fatalf("informer saw %q, want %q", got, want)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("informer saw %q, want %q", got, want)
		}
	}
	expect("add web-5d4f8-aaaaa", "add web-5d4f8-bbbbb") // client-go does not order the initial events
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		t.Fatal("the informer did not sync")
	}
	key := state.Key{Namespace: "shop", Name: "late"}
	statetest.Put(t, s.store, pod("shop", "late", ""))
	expect("add late")
	s.http.CloseClientConnections()
	setPhase(t, s.store, key, corev1.PodRunning)
	expect("update Running")
	remove(t, s.store, key)
	expect("delete")

	// Older clients list page by page.
	pods, err := s.clientset().CoreV1().Pods("shop").List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil || len(pods.Items) != 1 || pods.Continue == "" {
		t.Errorf("%v, %v", pods, err)
	}
}

func TestClientCertificatesMustBeVerified(t *testing.T) {
	cert, pool := certificate(t, "n1", auth.GroupNodes)
	for name, tc := range map[string]struct {
		mode tls.ClientAuthType
		want int
	}{
		"verified":     {tls.VerifyClientCertIfGiven, http.StatusForbidden}, // nodes may not list Pods
		"not verified": {tls.RequestClientCert, http.StatusUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			a := inMemoryAPI(statetest.New(t, shop()...))
			srv := httptest.NewUnstartedServer(a)
			srv.TLS = &tls.Config{ClientAuth: tc.mode, ClientCAs: pool}
			srv.StartTLS()
			defer srv.Close()
			client := srv.Client()
			client.Transport.(*http.Transport).TLSClientConfig.Certificates = []tls.Certificate{cert}
			resp, err := client.Get(srv.URL + "/api/v1/pods")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if resp.StatusCode != tc.want {
				t.Errorf("%d, want %d", resp.StatusCode, tc.want)
			}
		})
	}
}

// certificate returns a self-signed client certificate, and a pool that trusts it.
func certificate(t *testing.T, name, group string) (tls.Certificate, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: name, Organization: []string{group}},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		KeyUsage:              x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(parsed)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
}
