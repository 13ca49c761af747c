package registryauth

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	corev1 "k8s.io/api/core/v1"
)

// Build chooses the logins for the base images of one build. The engine asks for a login by the registry's host alone,
// and only once in each attempt. It is safe for concurrent use.
type Build struct {
	node    Node
	secrets Secrets

	mu     sync.Mutex
	chosen map[string]registry.AuthConfig // by registry; guarded by mu
}

// ForBuild returns the logins for one build. secrets may be nil.
func (n Node) ForBuild(secrets Secrets) *Build {
	return &Build{node: n, secrets: secrets, chosen: map[string]registry.AuthConfig{}}
}

// Login returns the credentials for a registry, or none. With an identity token, the user is "".
func (b *Build) Login(ctx context.Context, host string) (user, secret string) {
	host = prefixOf(host)
	auth, ok := b.choices()[host]
	if !ok {
		auth = b.firstLogin(ctx, host)
		b.choose(host, auth)
	}
	if auth.IdentityToken != "" {
		return "", auth.IdentityToken
	}
	return auth.Username, auth.Password
}

func (b *Build) choices() map[string]registry.AuthConfig {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.chosen)
}

func (b *Build) choose(host string, auth registry.AuthConfig) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.chosen[host] = auth
}

// firstLogin returns the first login that is for all of a registry's images. It ignores errors, which Run reports if
// the pull fails.
func (b *Build) firstLogin(ctx context.Context, host string) registry.AuthConfig {
	anyImage, err := reference.ParseNormalizedNamed(host + "/any/image")
	if err != nil || reference.Domain(anyImage) != host {
		return registry.AuthConfig{}
	}
	var secrets []corev1.Secret
	if b.secrets != nil {
		secrets, _ = b.secrets(ctx)
	}
	for _, source := range b.node.sources(anyImage, secrets) {
		if auth, err := source.read(ctx); err == nil {
			return auth
		}
	}
	return registry.AuthConfig{}
}

// Run calls build, which returns the image that it could not pull, if any. If a registry has rejected that pull, Run
// builds again with each login that Node.Pull would try, and its error is like that of Pull.
func (b *Build) Run(ctx context.Context, build func() (failedImage string, err error)) error {
	image, err := build()
	var tried []string
	for isRejected(err) && !slices.Contains(tried, image) {
		named, parseErr := reference.ParseNormalizedNamed(image)
		if parseErr != nil {
			break
		}
		host, rejected := reference.Domain(named), image
		tried = append(tried, rejected)
		pullErr := b.node.Pull(ctx, rejected, b.secrets, func(auth registry.AuthConfig) error {
			if b.choices()[host] != auth {
				b.choose(host, auth)
				image, err = build()
			}
			if image != rejected {
				return nil
			}
			return err
		})
		if pullErr != nil {
			return pullErr
		}
	}
	return b.redact(image, err)
}

// redact removes the chosen credentials from an error about an image.
func (b *Build) redact(image string, err error) error {
	named, parseErr := reference.ParseNormalizedNamed(image)
	if parseErr != nil {
		return err
	}
	return redactCredentials(err, b.choices()[reference.Domain(named)], named)
}
