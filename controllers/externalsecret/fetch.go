package externalsecret

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"

	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var errRefreshTimeout = fmt.Errorf("the refresh took more than %s", refreshTimeout)

// fetch builds the Secret from the store's current values.
func (m *manager) fetch(ctx context.Context, t *task) result {
	values, err := m.readStore(ctx, t)
	if err != nil {
		ref := t.Spec.SecretStoreRef
		reason := esapi.ReasonSecretError
		if t.store == nil || t.store.Spec.Provider.Unsupported != "" {
			reason = tables.ReasonNoUsableStore
		}
		return result{reason: reason, err: fmt.Errorf("%s %s: %w", ref.Kind, ref.Name, err)}
	}
	if len(values) == 0 && t.Spec.Target.DeletionPolicy == esapi.DeletionDelete {
		return result{reason: esapi.ReasonSecretDeleted, fetched: true}
	}
	secret, err := m.buildSecret(ctx, t.ExternalSecret, values)
	if err != nil {
		return result{reason: esapi.ReasonSecretError, fetched: true, err: err}
	}
	return result{reason: esapi.ReasonSecretSynced, fetched: true, secret: secret}
}

// readStore returns the values of spec.dataFrom and spec.data. Later entries override earlier ones, in that order.
func (m *manager) readStore(ctx context.Context, t *task) (map[string][]byte, error) {
	client, err := m.newClient(t)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	provider, err := m.newProvider(ctx, t, client)
	if err != nil {
		return nil, err
	}
	c := collector{values: map[string][]byte{}, deletionPolicy: t.Spec.Target.DeletionPolicy}
	for i := range t.Spec.DataFrom {
		if err := c.add(m.readMany(ctx, provider, &t.Spec.DataFrom[i])); err != nil {
			return nil, fmt.Errorf("dataFrom[%d]: %w", i, err)
		}
	}
	for _, entry := range t.Spec.Data {
		if err := c.add(readOne(ctx, provider, entry)); err != nil {
			return nil, fmt.Errorf("key %s: %w", entry.SecretKey, err)
		}
	}
	return c.values, nil
}

// collector merges the values of an ExternalSecret's entries.
type collector struct {
	deletionPolicy string
	values         map[string][]byte
	size           int
}

// add takes the result of reading one entry.
func (c *collector) add(values map[string][]byte, err error) error {
	if errors.Is(err, secretstore.ErrNotFound) && c.deletionPolicy != esapi.DeletionRetain {
		return nil
	}
	c.size += sizeOf(values)
	if c.size > secretstore.MaxBytes {
		return fmt.Errorf("the values are larger than %d MiB", secretstore.MaxBytes>>20)
	}
	maps.Copy(c.values, values)
	return err
}

func sizeOf(values map[string][]byte) (size int) {
	for key, value := range values {
		size += len(key) + len(value)
	}
	return size
}

func readOne(ctx context.Context, p secretstore.Provider, entry esapi.RemoteValue) (map[string][]byte, error) {
	value, err := p.Value(ctx, entry.RemoteRef)
	if err != nil {
		return nil, err
	}
	return decode(map[string][]byte{entry.SecretKey: value}, entry.RemoteRef.DecodingStrategy)
}

func (m *manager) readMany(
	ctx context.Context, p secretstore.Provider, from *esapi.RemoteValues,
) (values map[string][]byte, err error) {
	var conversion, decoding string
	if from.Extract != nil {
		conversion, decoding = from.Extract.ConversionStrategy, from.Extract.DecodingStrategy
		values, err = p.Values(ctx, *from.Extract)
	} else {
		conversion, decoding = from.Find.ConversionStrategy, from.Find.DecodingStrategy
		values, err = p.Find(ctx, from.Find)
	}
	if err != nil {
		return nil, err
	}
	if values, err = m.renameKeys(ctx, values, from.Rewrite, conversion); err != nil {
		return nil, err
	}
	return decode(values, decoding)
}

// encodings lists what each decodingStrategy tries.
var encodings = map[string][]*base64.Encoding{
	"Base64":    {base64.StdEncoding},
	"Base64URL": {base64.URLEncoding},
	"Auto":      {base64.StdEncoding, base64.URLEncoding},
}

// decode decodes values in place. With the strategy Auto, a value that is not base64 stays as it is.
func decode(values map[string][]byte, strategy string) (map[string][]byte, error) {
	for key, value := range values {
		for _, encoding := range encodings[strategy] {
			decoded, err := encoding.DecodeString(string(value))
			if err == nil {
				values[key] = decoded
				break
			}
			if strategy != "Auto" {
				return nil, fmt.Errorf("a value is not valid %s", strategy)
			}
		}
	}
	return values, nil
}
