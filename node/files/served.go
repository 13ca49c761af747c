package files

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/object"
)

// Serve replaces the list of Secrets that the node's router needs. Servers send them only if the node has a router.
func (f *Follower) Serve(secrets []ingress.Secret) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.served
	f.served = make(map[string]ingress.Secret, len(secrets))
	added := map[string]bool{}
	for _, secret := range secrets {
		key := object.Reference{Kind: "Secret", Name: secret.Name}.In(secret.Namespace)
		_, had := before[key]
		_, known := f.known.objects[key] // a Pod mounts it, too
		f.served[key] = secret
		added[key] = !had && known
	}
	f.clearIfUnused()
	f.notifyServed(added)
	if len(f.served) > 0 {
		f.ask()
	}
}

// notifyServed calls Served with the changed Secrets that the router needs. The caller holds mu, so that the last call
// always carries the newest data.
func (f *Follower) notifyServed(changed map[string]bool) {
	data := map[ingress.Secret]map[string][]byte{}
	for key, differs := range changed {
		name, served := f.served[key]
		if !differs || !served {
			continue
		}
		data[name] = nil
		if secret, ok := f.known.objects[key].(*corev1.Secret); ok {
			data[name] = secret.Data
		}
	}
	if len(data) > 0 {
		f.Served(data)
	}
}
