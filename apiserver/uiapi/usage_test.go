package uiapi

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/usage"
)

func TestAddPointsAlignsTheEndsAndKeepsCommonGaps(t *testing.T) {
	const gap = usage.Unknown
	got := addPoints([]float32{gap, 2, gap, 4}, []float32{1, gap, gap, 10, 20})
	if want := []float32{1, gap, 2, 10, 24}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
