package convert

import (
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
)

// objectName returns a name of Compose as a DNS label.
func objectName(name string) string { return composeview.ObjectName(name) }

// labelValue returns a name of Compose as the value of a label: unchanged, if that is valid.
func labelValue(name string) string {
	if len(validation.IsValidLabelValue(name)) == 0 {
		return name
	}
	return objectName(name)
}
