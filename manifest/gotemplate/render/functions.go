package render

import (
	"encoding/pem"
	"errors"
	"maps"
	"slices"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/manifest/gotemplate"
)

// functions returns the implementations of gotemplate.Functions.
func functions() template.FuncMap {
	all := sprig.TxtFuncMap()
	maps.Copy(all, template.FuncMap{
		"toYaml":    toYAML,
		"fromYaml":  fromYAML,
		"filterPEM": filterPEM,
		"normalize": gotemplate.Normalize,
		// Sprig's versions return a random order.
		"keys":   sortedKeys,
		"values": sortedValues,
	})
	allowed := template.FuncMap{}
	for _, name := range gotemplate.Functions() {
		allowed[name] = all[name]
	}
	return allowed
}

func toYAML(value any) (string, error) {
	text, err := yaml.Marshal(value)
	return strings.TrimSuffix(string(text), "\n"), err
}

func fromYAML(text string) (fields map[string]any, err error) {
	err = yaml.Unmarshal([]byte(text), &fields)
	return fields, err
}

// filterPEM returns the PEM blocks of one type, such as CERTIFICATE.
func filterPEM(blockType, text string) (string, error) {
	block, rest := pem.Decode([]byte(text))
	if block == nil {
		return "", errors.New("no PEM block")
	}
	var out []byte
	for ; block != nil; block, rest = pem.Decode(rest) {
		if strings.EqualFold(block.Type, blockType) {
			out = append(out, pem.EncodeToMemory(block)...)
		}
	}
	return string(out), nil
}

func sortedKeys(dicts ...map[string]any) (keys []string) {
	for _, dict := range dicts {
		keys = append(keys, slices.Sorted(maps.Keys(dict))...)
	}
	return keys
}

func sortedValues(dict map[string]any) (values []any) {
	for _, key := range sortedKeys(dict) {
		values = append(values, dict[key])
	}
	return values
}
