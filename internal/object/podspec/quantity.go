package podspec

import (
	"fmt"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

// Kubernetes parses, compares and adds quantities exactly, so 1e-999999999 makes it compute a number with a billion
// digits. Within these limits, that work is trivial and every quantity is a finite float64.
const (
	maxQuantityLength   = 100
	maxQuantityExponent = 100
)

// ErrQuantityRange means that a quantity is too long, or that its exponent is too large or too small.
var ErrQuantityRange = fmt.Errorf("a quantity may have at most %d characters, and an exponent from -%d to %[2]d",
	maxQuantityLength, maxQuantityExponent)

// ParseQuantity is like resource.ParseQuantity, but safe for any text. Use it for everything that users write.
func ParseQuantity(text string) (resource.Quantity, error) {
	if len(text) > maxQuantityLength {
		return resource.Quantity{}, ErrQuantityRange
	}
	if i := strings.LastIndexAny(text, "eE"); i >= 0 {
		exponent, _ := strconv.ParseInt(text[i+1:], 10, 64) // 0 for a suffix such as Ei; clamped if it overflows
		if exponent < -maxQuantityExponent || exponent > maxQuantityExponent {
			return resource.Quantity{}, ErrQuantityRange
		}
	}
	return resource.ParseQuantity(text)
}
