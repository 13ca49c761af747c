package simulation

import (
	"bufio"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore/vaulttest"
)

// dialVault connects to a Vault that has the planted password, for one request.
func dialVault(context.Context, string, string) (net.Conn, error) {
	vault := vaulttest.New()
	vault.Put("shop", map[string]any{"password": "hunter2-external"})
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		r, err := http.ReadRequest(bufio.NewReader(far))
		if err != nil {
			return
		}
		w := httptest.NewRecorder()
		vault.ServeHTTP(w, r)
		_ = w.Result().Write(far) // the server may have stopped
	}()
	return near, nil
}

const sealingKeyManifest = `apiVersion: v1
kind: Secret
metadata: {name: sealing-key, namespace: shop, labels: {sealedsecrets.bitnami.com/sealed-secrets-key: active}}
stringData: {tls.key: %q}
`

const sealedManifest = `apiVersion: bitnami.com/v1alpha1
kind: SealedSecret
metadata: {name: sealed, namespace: shop}
spec: {encryptedData: {SEALED: %q}}
`

// sealedFiles returns a SealedSecret with the planted password, and the key that opens it.
func sealedFiles(t *testing.T) map[string][]byte {
	key, err := sealingKey()
	must(t, err)
	keyText := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	return map[string][]byte{
		"shop/sealing-key.yaml": fmt.Appendf(nil, sealingKeyManifest, keyText),
		"shop/sealed.yaml":      fmt.Appendf(nil, sealedManifest, seal(t, key, "shop/sealed", "hunter2-sealed")),
	}
}

// seal encrypts a value in the format of kubeseal.
func seal(t *testing.T, key *rsa.PrivateKey, scope, value string) string {
	sessionKey := make([]byte, 32)
	wrapped, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, &key.PublicKey, sessionKey, []byte(scope))
	must(t, err)
	block, err := aes.NewCipher(sessionKey)
	must(t, err)
	gcm, err := cipher.NewGCM(block)
	must(t, err)
	length := binary.BigEndian.AppendUint16(nil, uint16(len(wrapped)))
	ciphertext := gcm.Seal(nil, make([]byte, gcm.NonceSize()), []byte(value), nil)
	return base64.StdEncoding.EncodeToString(slices.Concat(length, wrapped, ciphertext))
}

// sealingKey is shared, because generating it takes as long as a short test.
var sealingKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })
