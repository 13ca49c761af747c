package convert

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// objectName returns a name of Compose as a DNS label. A name that is too long ends in a hash.
func objectName(name string) string {
	label := strings.Trim(strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' {
			return r
		}
		return '-'
	}, strings.ToLower(name)), "-")
	if label != "" && len(label) <= validation.DNS1123LabelMaxLength {
		return label
	}
	suffix := "-" + shortHash(name)
	return strings.TrimLeft(label[:min(len(label), validation.DNS1123LabelMaxLength-len(suffix))]+suffix, "-")
}

// labelValue returns a name of Compose as the value of a label: unchanged, if that is valid.
func labelValue(name string) string {
	if len(validation.IsValidLabelValue(name)) == 0 {
		return name
	}
	return objectName(name)
}

func shortHash(name string) string {
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%x", sum[:4])
}
