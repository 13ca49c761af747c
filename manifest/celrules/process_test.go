package celrules

import (
	"errors"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/child"
)

func TestProcessThatCannotStartIsUnavailable(t *testing.T) {
	p := NewProcess("/does/not/exist", MaxTime)
	defer p.Close()
	if _, err := p.Check(t.Context(), &object.Definition{}, Request{}); !errors.Is(err, child.ErrUnavailable) {
		t.Errorf("err = %v, want %v", err, child.ErrUnavailable)
	}
}
