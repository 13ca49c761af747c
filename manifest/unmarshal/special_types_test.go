package unmarshal

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// What is stored must be readable as plain JSON, by older servers too.
func TestDurationMayHaveDays(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"30d":   720 * time.Hour,
		"1d12h": 36 * time.Hour,
		"0.5d":  12 * time.Hour,
		"90m":   90 * time.Minute,
	} {
		v := &yamltree.Value{Type: yamltree.String, Text: text}
		var decoded, stored metav1.Duration
		specialTypes[reflect.TypeOf(decoded)](&Decoder{}, v, reflect.ValueOf(&decoded).Elem())
		err := json.Unmarshal(v.AppendJSON(nil), &stored)
		if err != nil || decoded.Duration != want || stored.Duration != want {
			t.Errorf("%s: decoded %s, stored %s, %v; want %s", text, decoded, stored, err, want)
		}
	}
}
