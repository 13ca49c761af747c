package fetch

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"go.yaml.in/yaml/v3"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// secretData holds the entries of all Secrets of a request.
type secretData map[string][]byte

// first returns the first of the keys that is set. Flux and Argo CD have different ones.
func (d secretData) first(keys ...string) []byte {
	for _, key := range keys {
		if len(d[key]) > 0 {
			return d[key]
		}
	}
	return nil
}

func (d secretData) text(key string) string { return strings.TrimSpace(string(d[key])) }

func (s *session) readSecrets(ctx context.Context) {
	s.secret = secretData{}
	for _, secret := range s.Secrets {
		if secret != nil {
			maps.Copy(s.secret, secret.Data(ctx))
		}
	}
	if s.userConfig && len(s.secret) == 0 && s.Type == remote.Chart {
		s.readHelmRepositories()
	}
}

// denied returns the Error for a host that refuses access.
func (s *session) denied() error {
	reason := "access to " + s.ShortName() + " is denied: check the address and the credentials"
	return remote.Unavailable(remote.HostOf(s.URL), reason)
}

// missingSecretHint returns a sentence to append to an error, or "" if the request has all its Secrets. An
// ExternalSecret has no effect until its commit is active, so only another commit can provide the Secret.
func missingSecretHint(ctx context.Context, request remote.Request) string {
	for _, secret := range request.Secrets {
		if secret != nil && secret.Data(ctx) == nil {
			const text = ". Secret %s/%s is not declared, or cannot be decrypted here: " +
				"run `mainstay lock` or `mainstay secret create %[2]s -n %[1]s`"
			return fmt.Sprintf(text, display.Printable(secret.Namespace), display.Printable(secret.Name))
		}
	}
	return ""
}

func (s *session) authorize(req *http.Request) {
	if token := s.secret.text("bearerToken"); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	} else if password := s.secret.text("password"); password != "" {
		user := cmp.Or(s.secret.text("username"), s.url.User.Username(), remote.TokenUser(s.url.Host))
		req.SetBasicAuth(user, password)
	}
}

func (s *session) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{}
	if ca := s.secret.first("ca.crt", "caFile"); ca != nil {
		system, _ := x509.SystemCertPool() // a host may have none
		config.RootCAs = cmp.Or(system, x509.NewCertPool())
		if !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, remote.Errorf(object.CodeInvalidValue, "%s: the CA certificate is not valid PEM", s.Ref)
		}
	}
	if certificate := s.secret.first("tls.crt", "certFile", "tlsClientCertData"); certificate != nil {
		pair, err := tls.X509KeyPair(certificate, s.secret.first("tls.key", "keyFile", "tlsClientCertKey"))
		if err != nil {
			return nil,
				remote.Errorf(object.CodeInvalidValue, "%s: the client certificate or its key is invalid", s.Ref)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// registryLogin is an auth.CredentialFunc.
func (s *session) registryLogin(ctx context.Context, host string) (auth.Credential, error) {
	if password := s.secret.text("password"); password != "" {
		return auth.Credential{Username: s.secret.text("username"), Password: password}, nil
	}
	if config := s.secret[".dockerconfigjson"]; config != nil {
		return dockerLogin(config, host), nil
	}
	if !s.userConfig {
		return auth.EmptyCredential, nil
	}
	file := helmFile("HELM_REGISTRY_CONFIG", "registry/config.json")
	helm, _ := credentials.NewStore(file, credentials.StoreOptions{})
	docker, _ := credentials.NewStoreFromDocker(credentials.StoreOptions{})
	for _, store := range []*credentials.DynamicStore{helm, docker} {
		if store == nil {
			continue
		}
		// A broken credential helper must not block public charts.
		if login, err := credentials.Credential(store)(ctx, host); err == nil && login != auth.EmptyCredential {
			return login, nil
		}
	}
	return auth.EmptyCredential, nil
}

// dockerLogin returns the credentials for a host in a Docker configuration. It runs no credential helper.
func dockerLogin(text []byte, host string) auth.Credential {
	var config struct {
		Auths map[string]struct{ Username, Password, Auth, IdentityToken string }
	}
	_ = json.Unmarshal(text, &config) // the host then denies access
	for address, entry := range config.Auths {
		if registryOf(address) != registryOf(host) {
			continue
		}
		if pair, err := base64.StdEncoding.DecodeString(entry.Auth); err == nil && len(pair) > 0 {
			entry.Username, entry.Password, _ = strings.Cut(string(pair), ":")
		}
		return auth.Credential{Username: entry.Username, Password: entry.Password, RefreshToken: entry.IdentityToken}
	}
	return auth.EmptyCredential
}

// registryOf returns one name for all the ways in which a Docker configuration names a registry.
func registryOf(address string) string {
	hostOf := func(address string) string {
		host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
		return host
	}
	return hostOf(credentials.ServerAddressFromRegistry(hostOf(address)))
}

// helmFile returns the path of one of Helm's configuration files.
func helmFile(variable, name string) string {
	dir, _ := os.UserConfigDir()
	if runtime.GOOS == "darwin" {
		dir = filepath.Join(dir, "..", "Preferences")
	}
	dir = cmp.Or(os.Getenv("HELM_CONFIG_HOME"), filepath.Join(cmp.Or(os.Getenv("XDG_CONFIG_HOME"), dir), "helm"))
	return cmp.Or(os.Getenv(variable), filepath.Join(dir, name))
}

// readHelmRepositories takes the credentials that `helm repo add` has saved.
func (s *session) readHelmRepositories() {
	text, _ := os.ReadFile(helmFile("HELM_REPOSITORY_CONFIG", "repositories.yaml")) // most users have none
	var config struct{ Repositories []map[string]string }
	_ = yaml.Unmarshal(text, &config)
	for _, entry := range config.Repositories {
		if remote.PublicURL(entry["url"]) != remote.PublicURL(s.URL) {
			continue
		}
		s.secret["username"], s.secret["password"] = []byte(entry["username"]), []byte(entry["password"])
		s.PassCredentials = entry["pass_credentials_all"] == "true"
		for _, key := range []string{"caFile", "certFile", "keyFile"} {
			s.secret[key], _ = os.ReadFile(entry[key])
		}
	}
}
