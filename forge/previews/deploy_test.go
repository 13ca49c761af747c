package previews

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/preview"
)

// A preview is loaded again when its digest changes, which may replace its containers (P17).
func TestP11UpgradeLoadsOnlyThePreviewsWhoseDataLacksAPassword(t *testing.T) {
	for _, tc := range []struct {
		dataFrom, variables string
		before              string // the digest of 0.6.0
		isLoaded            bool
	}{
		{"", "A=b\n", "a370a2", false},
		{"shop", "A=b\nPREVIEW_PASSWORD=ENC[…]\n", "5a5f5d", false},
		{"shop", "export PREVIEW_PASSWORD=\n", "6ea09a", false},
		{"shop", "A=b\n", "913a2c", true},
		{"shop", "#PREVIEW_PASSWORD=a\n", "0624c5", true},
	} {
		files := &preview.Template{EnvFile: "a.env", Contents: map[string][]byte{"a.env": []byte(tc.variables)}}
		settings := &template{Template: files}
		settings.Spec.DataFrom = tc.dataFrom
		if got := settings.identify(); (got != tc.before) != tc.isLoaded {
			t.Errorf("%+v: the digest is %s", tc, got)
		}
	}
}
