package policy

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// A default that comes from an encrypted field is hidden like the field itself. To find such defaults, an object is
// defaulted twice, with different constants for its encrypted values.

// otherBlankOf is like blankOf, but returns a constant that leads to different defaults.
func otherBlankOf(path []string, value any) any {
	switch value.(type) {
	case bool:
		return true
	case string:
		for suffix, text := range otherBlanks {
			if strings.HasSuffix(strings.Join(path, "."), suffix) {
				return text
			}
		}
		return "0001"
	}
	return 1
}

// otherBlanks holds the constants for fields whose defaults need a certain value. No key is a suffix of another.
var otherBlanks = map[string]string{
	".image":               "image:tag",
	".image.reference":     "image:tag",
	"spec.type":            "LoadBalancer",
	"spec.sessionAffinity": "ClientIP",
	"trategy.type":         "RollingUpdate", // strategy and updateStrategy
}

// podDefaults holds the objects that provide defaults for Pods, once with each kind of constant.
type podDefaults struct {
	blank, other admission.Policy
	isEncrypted  bool
}

func (p *podDefaults) add(d decode.Located) {
	p.blank.Add(withoutEncrypted(d))
	p.other.Add(withConstants(d, otherBlankOf))
	p.isEncrypted = p.isEncrypted || len(d.Encrypted) > 0
}

// subjects returns a declared object and those that controllers would create for it, as admission policies see them.
func (p *podDefaults) subjects(d decode.Located) []subject {
	all := visible(d).withCreated(&p.blank)
	if d.Kind.Redact != nil || len(d.Encrypted) == 0 && !p.isEncrypted {
		return all
	}
	others := subject{Object: withConstants(d, otherBlankOf), kind: d.Kind}.withCreated(&p.other)
	for i := range min(len(all), len(others)) {
		all[i].hideDifferences(others[i].Object)
	}
	return all
}

// hideDifferences hides the fields of s that have a different value in other.
func (s *subject) hideDifferences(other object.Object) {
	var a, b any
	_ = utiljson.Unmarshal(mustJSON(s.Object), &a) // it is valid JSON
	_ = utiljson.Unmarshal(mustJSON(other), &b)
	s.hidden = appendDifferences(slices.Clip(s.hidden), nil, a, b)
}

// appendDifferences appends the paths at which two JSON values differ, in a fixed order.
func appendDifferences(paths [][]string, at []string, a, b any) [][]string {
	fieldsA, _ := a.(map[string]any)
	fieldsB, _ := b.(map[string]any)
	itemsA, _ := a.([]any)
	itemsB, _ := b.([]any)
	switch {
	case fieldsA != nil && fieldsB != nil:
		both := maps.Clone(fieldsA)
		maps.Copy(both, fieldsB)
		for _, key := range slices.Sorted(maps.Keys(both)) {
			paths = appendDifferences(paths, append(at, key), fieldsA[key], fieldsB[key])
		}
	case len(itemsA) > 0 && len(itemsA) == len(itemsB):
		for i := range itemsA {
			paths = appendDifferences(paths, append(at, strconv.Itoa(i)), itemsA[i], itemsB[i])
		}
	case !reflect.DeepEqual(a, b):
		paths = append(paths, slices.Clone(at))
	}
	return paths
}
