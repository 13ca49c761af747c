package secretstore

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
)

// Kubernetes is the Provider for the Secrets of one namespace. It never returns ErrNotFound or an empty result: after a
// rebuild, a Secret may be missing only because it has not been fetched or issued yet.
type Kubernetes struct {
	// Get and List must check the permissions of the store's account. Get returns an error for a missing Secret.
	Get  func(name string) (*corev1.Secret, error)
	List func() ([]*corev1.Secret, error)
}

// Value implements Provider. A property is a key, or a key followed by a path into its JSON.
func (k *Kubernetes) Value(_ context.Context, ref esapi.RemoteRef) ([]byte, error) {
	secret, err := k.Get(ref.Key)
	if err != nil {
		return nil, err
	}
	if ref.Property == "" {
		return dataAsJSON(secret), nil
	}
	if value, ok := secret.Data[ref.Property]; ok {
		return value, nil
	}
	key, path, _ := strings.Cut(ref.Property, ".")
	var content any
	if path == "" || decodeJSON(secret.Data[key], &content) != nil {
		return nil, errNoProperty
	}
	value, err := property(map[string]any{key: content}, ref.Property)
	return bytesOf(value), err
}

// Values implements Provider. A property is a key that holds a JSON object.
func (k *Kubernetes) Values(_ context.Context, ref esapi.RemoteRef) (map[string][]byte, error) {
	secret, err := k.Get(ref.Key)
	if err != nil {
		return nil, err
	}
	if ref.Property == "" {
		return requireValues(maps.Clone(secret.Data), nil, "the Secret has no keys")
	}
	text, ok := secret.Data[ref.Property]
	if !ok {
		return nil, errNoProperty
	}
	var fields map[string]any
	if decodeJSON(text, &fields) != nil {
		return nil, errNotObject
	}
	values := map[string][]byte{}
	for name, field := range fields {
		values[name] = plainJSON(field) // External Secrets Operator keeps the quotes of a string too
	}
	return requireValues(values, nil, "the property has no keys")
}

// Find implements Provider. Tags are labels. As in External Secrets Operator, they replace the name.
func (k *Kubernetes) Find(_ context.Context, query *esapi.RemoteFind) (map[string][]byte, error) {
	pattern, err := regexp.Compile(query.Name.Regexp)
	if err != nil {
		return nil, err
	}
	secrets, err := k.List()
	if err != nil {
		return nil, err
	}
	values := map[string][]byte{}
	selector := labels.SelectorFromSet(query.Tags)
	for _, secret := range secrets {
		hasName := len(query.Tags) > 0 || pattern.MatchString(secret.Name)
		if hasName && selector.Matches(labels.Set(secret.Labels)) {
			values[secret.Name] = dataAsJSON(secret)
		}
	}
	return requireValues(values, nil, "no Secret matches")
}

func dataAsJSON(secret *corev1.Secret) []byte {
	texts := map[string]string{}
	for key, value := range secret.Data {
		texts[key] = string(value)
	}
	return plainJSON(texts)
}

// plainJSON is like json.Marshal, but does not escape HTML.
func plainJSON(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // strings and decoded JSON always encode
	return bytes.TrimSuffix(text.Bytes(), []byte("\n"))
}
