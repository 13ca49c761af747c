package columns

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

func addonRow(r *row, k *addon.Kind) {
	r.name()
	for i, cell := range k.Cells(r.obj) {
		if t, ok := cell.(metav1.Time); ok {
			cell = age(t)
		}
		r.text(k.Columns[i].Name, k.Columns[i].Description, cell)
		if k.Columns[i].Wide {
			r.wide()
		}
	}
}
