package clusterkey

import "sync"

// Ring holds the cluster keys that a server has decrypted. The zero value is empty. It is safe for concurrent use.
type Ring struct{ keys sync.Map }

// Add adds a key. It does nothing if r or key is nil.
func (r *Ring) Add(key *Key) {
	if r != nil && key != nil {
		r.keys.Store(key.Fingerprint(), key)
	}
}

// Get returns the key with a fingerprint, or nil.
func (r *Ring) Get(fingerprint string) *Key {
	found, _ := r.keys.Load(fingerprint)
	key, _ := found.(*Key)
	return key
}
