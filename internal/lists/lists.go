// Package lists has the functions on short slices that package slices lacks.
package lists

import "slices"

// AppendNew appends the items that a list does not have yet. It takes quadratic time.
func AppendNew[T comparable](list []T, items ...T) []T {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

// CompareBools orders false before true, for sorting.
func CompareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
