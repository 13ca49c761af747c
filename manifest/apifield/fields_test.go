package apifield

import (
	"reflect"
	"slices"
	"testing"
)

func TestUnlistedFieldDecodesButIsNotSuggested(t *testing.T) {
	type spec struct {
		New bool `json:"new"`
		Old bool `json:"old" unlisted:"true"`
	}
	fields := Of(reflect.TypeFor[spec]())
	if fields.Index["old"] == nil || !slices.Equal(fields.Names, []string{"new"}) {
		t.Errorf("fields = %+v, want both in Index and only new in Names", fields)
	}
}
