package files

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// SetRouterSecrets replaces the list of Secrets that the node's router needs. Servers send them only if the node has a
// router.
func (f *Follower) SetRouterSecrets(secrets []ingress.Secret) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.routerSecrets
	f.routerSecrets = make(map[string]ingress.Secret, len(secrets))
	added := map[string]bool{}
	for _, secret := range secrets {
		key := podspec.Reference{Kind: "Secret", Name: secret.Name}.ObjectKey(secret.Namespace)
		_, had := before[key]
		_, known := f.cache.objects[key] // already cached because a Pod mounts it
		f.routerSecrets[key] = secret
		added[key] = !had && known
	}
	f.clearIfUnused()
	f.notifyRouter(added)
	if len(f.routerSecrets) > 0 {
		f.wake.Send()
	}
}

// notifyRouter calls RouterSecretsChanged with the changed Secrets that the router needs. The caller holds mu, so that
// the last call always carries the newest data.
func (f *Follower) notifyRouter(changed map[string]bool) {
	data := map[ingress.Secret]map[string][]byte{}
	for key, differs := range changed {
		name, served := f.routerSecrets[key]
		// While an ExternalSecret is pending, as after a rebuild, the router keeps what it has.
		if !differs || !served || f.cache.pending[key] != "" {
			continue
		}
		data[name] = nil
		if secret, ok := f.cache.objects[key].(*corev1.Secret); ok {
			data[name] = secret.Data
		}
	}
	if len(data) > 0 {
		f.RouterSecretsChanged(data)
	}
}
