package argo

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// A set is charged for the memory that it takes, because a value takes far more memory than its text.
const (
	valueBytes     = 128 // a yamltree.Value without its text
	parameterBytes = 48  // an entry of a map without its text
	overhead       = 3   // a factor for temporary copies, and for garbage that is not yet collected
)

// parameterCost returns the size of a parameter once it is flattened, which repeats its key for each value in it.
func parameterCost(keyBytes int, value any) int64 {
	cost := int64(parameterBytes + keyBytes)
	switch value := value.(type) {
	case map[string]any:
		for name, item := range value {
			cost += parameterCost(keyBytes+len(name), item)
		}
	case []any:
		for _, item := range value {
			cost += parameterCost(keyBytes, item)
		}
	case string:
		cost += int64(len(value))
	}
	return cost
}

// renderCost returns the size of the copies that render makes. The output of Go templates is not known in advance.
func renderCost(v *yamltree.Value, sets []parameters) int64 {
	uses := map[string]int64{}
	mapStrings(v, func(text string) string {
		for _, found := range placeholder.FindAllString(text, -1) {
			uses[parameterName(found)]++
		}
		return text
	})
	cost := int64(len(sets)) * v.Weight(valueBytes)
	for _, set := range sets {
		for name, value := range set {
			text, _ := value.(string)
			cost += uses[name] * int64(len(text))
		}
	}
	return cost
}

// parameterName returns the name in a match of placeholder.
func parameterName(found string) string { return strings.TrimSpace(found[2 : len(found)-2]) }
