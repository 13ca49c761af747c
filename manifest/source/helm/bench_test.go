package helm_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// BenchmarkRelease renders a changed release as a server does: without the key, and then with it.
func BenchmarkRelease(b *testing.B) {
	files, i := loadtest.LargeChart(), 0
	for b.Loop() {
		i++
		newFixture(files, fmt.Sprint("changed: ", i)).withKey("k").render(b)
	}
}
