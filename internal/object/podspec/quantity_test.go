package podspec_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

func TestParseQuantityRejectsOutOfRange(t *testing.T) {
	for _, text := range []string{
		"1e-999999999", "1E+999999999", "0e101", "1.5e-101", "1e4294967297", "1e99999999999999999999",
		strings.Repeat("1", 101),
	} {
		if _, err := podspec.ParseQuantity(text); !errors.Is(err, podspec.ErrQuantityRange) {
			t.Errorf("%s: error %v, want %v", text, err, podspec.ErrQuantityRange)
		}
	}
	for _, text := range []string{"500m", "2E", "2Ei", "1e100", "1e-100", "129e6", strings.Repeat("1", 100)} {
		if _, err := podspec.ParseQuantity(text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}
