package externalsecret

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
)

// maxKey limits a key before and after each rewrite, in bytes.
const maxKey = 1024

var (
	errLongKey     = fmt.Errorf("a key is longer than %d bytes", maxKey)
	invalidKeyRune = regexp.MustCompile(`[^-._a-zA-Z0-9]`)
)

// renameKeys applies the rewrites, and then replaces the characters that a Secret's keys may not have. Errors do not
// name keys, because the keys come from a response.
func (m *manager) renameKeys(
	ctx context.Context, values map[string][]byte, rewrites []esapi.KeyRewrite, conversion string,
) (map[string][]byte, error) {
	original := slices.Sorted(maps.Keys(values))
	keys := slices.Clone(original)
	for i, rewrite := range rewrites {
		if err := m.rewrite(ctx, keys, rewrite); err != nil {
			return nil, fmt.Errorf("rewrite[%d]: %w", i, err)
		}
	}
	renamed := make(map[string][]byte, len(values))
	for i, key := range keys {
		renamed[convertKey(key, conversion)] = values[original[i]]
	}
	if len(renamed) < len(values) {
		return nil, errors.New("two keys get the same name: change the rewrite or the conversionStrategy")
	}
	return renamed, nil
}

func convertKey(key, strategy string) string {
	return invalidKeyRune.ReplaceAllStringFunc(key, func(invalid string) string {
		if strategy == "Unicode" {
			return fmt.Sprintf("_U%04x_", []rune(invalid)[0])
		}
		return "_"
	})
}

// rewrite changes keys in place.
func (m *manager) rewrite(ctx context.Context, keys []string, rewrite esapi.KeyRewrite) error {
	if rewrite.Transform != nil {
		return m.transform(ctx, keys, rewrite.Transform.Template)
	}
	pattern, err := regexp.Compile(rewrite.Regexp.Source)
	if err != nil {
		return err
	}
	for i := range keys {
		if len(keys[i]) <= maxKey {
			keys[i] = pattern.ReplaceAllString(keys[i], rewrite.Regexp.Target)
		}
		if len(keys[i]) > maxKey {
			return errLongKey
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

func (m *manager) transform(ctx context.Context, keys []string, text string) error {
	templates := []gotemplate.Template{{Name: "of transform", Text: text}}
	requests := make([]gotemplate.Request, len(keys))
	for i, key := range keys {
		requests[i] = gotemplate.Request{Templates: templates, Values: map[string][]byte{"value": []byte(key)}}
	}
	outputs, err := m.render(ctx, requests)
	for i, output := range outputs {
		keys[i] = string(output)
	}
	return err
}
