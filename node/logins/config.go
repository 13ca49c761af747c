package logins

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	corev1 "k8s.io/api/core/v1"
)

// config is the part of the Docker client's config.json that holds logins.
type config struct {
	Auths       map[string]account `json:"auths"`       // by registry
	CredHelpers map[string]string  `json:"credHelpers"` // credential helpers, by registry
	CredsStore  string             `json:"credsStore"`  // the credential helper for all other registries
}

// account is a login to one registry. Docker writes auth; people and generators write username and password.
type account struct {
	Username      string `json:"username"`
	Password      string `json:"password"`
	Auth          string `json:"auth"`
	IdentityToken string `json:"identitytoken"`
	RegistryToken string `json:"registrytoken"`
}

var (
	errNotJSON = errors.New("it is not JSON as Docker's client writes it")
	errAuth    = errors.New(`its "auth" for the registry is not user:password in base64`)
	errEmpty   = errors.New("it names the registry without credentials: " +
		"they stayed in the credential store of the machine where it was made")
)

// parse decodes a config.json. Its error does not quote the content, which may be secret.
func parse(raw []byte) (c config, err error) {
	if json.Unmarshal(raw, &c) != nil {
		return config{}, errNotJSON
	}
	return c, nil
}

// ofSecret returns all logins in a pull Secret. It ignores the rest of the Secret's JSON, such as programs to run.
func ofSecret(name string, secret *corev1.Secret) ([]entry, error) {
	var auths map[string]account
	switch secret.Type {
	case corev1.SecretTypeDockerConfigJson:
		c, err := parse(secret.Data[corev1.DockerConfigJsonKey])
		if err != nil {
			return nil, err
		}
		auths = c.Auths
	case corev1.SecretTypeDockercfg:
		if json.Unmarshal(secret.Data[corev1.DockerConfigKey], &auths) != nil {
			return nil, errNotJSON
		}
	default:
		return nil, errors.New("it is not of type " + string(corev1.SecretTypeDockerConfigJson))
	}
	return accounts(name, auths), nil
}

// accounts returns an entry for each account, in the order of their registries.
func accounts(from string, auths map[string]account) []entry {
	var entries []entry
	for _, key := range slices.Sorted(maps.Keys(auths)) {
		entries = append(entries, entry{place: placeOf(key), login: login{from: from, read: auths[key].credentials}})
	}
	return entries
}

// credentials decodes an account's credentials.
func (a account) credentials(context.Context) (registry.AuthConfig, error) {
	auth := registry.AuthConfig{
		Username:      a.Username,
		Password:      a.Password,
		IdentityToken: a.IdentityToken,
		RegistryToken: a.RegistryToken,
	}
	if a.Auth != "" {
		raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(a.Auth), "="))
		name, password, ok := strings.Cut(string(raw), ":")
		if err != nil || !ok {
			return registry.AuthConfig{}, errAuth
		}
		auth.Username = name
		auth.Password = strings.Trim(password, "\x00")
	}
	if auth == (registry.AuthConfig{}) {
		return auth, errEmpty
	}
	return auth, nil
}

// logins returns the logins for an image. As in Docker's client, a registry's own helper overrides credsStore, and an
// account without credentials means that the store has them.
func (c config) logins(path string, image reference.Named) []login {
	var entries []entry
	for _, e := range accounts(path, c.Auths) {
		if _, err := e.login.read(context.Background()); !errors.Is(err, errEmpty) {
			entries = append(entries, e)
		}
	}
	var helpers []entry
	for _, key := range slices.Sorted(maps.Keys(c.CredHelpers)) {
		helpers = append(helpers, entry{place: placeOf(key), login: helper(path, c.CredHelpers[key], image)})
	}
	helpers = matching(helpers, image)
	if len(helpers) == 0 && c.CredsStore != "" {
		helpers = []entry{{login: helper(path, c.CredsStore, image)}}
	}
	var all []login
	for _, e := range mostSpecificFirst(append(helpers, matching(entries, image)...)) {
		all = append(all, e.login)
	}
	if len(all) == 0 {
		return []login{broken(path, errNone)}
	}
	return all
}
