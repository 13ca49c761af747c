package manifest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// plainArgument matches text that needs no quotes in a shell, and is not a flag.
var plainArgument = regexp.MustCompile(`^[\w.][\w./@+-]*$`)

// IsPlainArgument reports whether text is safe to paste into a shell.
func IsPlainArgument(text string) bool { return plainArgument.MatchString(text) }

// Argument returns text if it is safe to paste into a shell, and otherwise name, such as NAME.
func Argument(text, name string) string {
	if !plainArgument.MatchString(text) || len(text) > 255 {
		return name
	}
	return text
}

// The flags of `mainstay secret create` for Secrets with fixed keys.
const (
	RegistryFlags = "--docker-registry HOST --docker-username USER"
	TLSFlags      = "--tls FILE --tls-key FILE"
	AuthFlags     = "--from-file auth=HTPASSWD_FILE"
)

// CreateCommand returns the command that writes the manifest of a Secret, in backticks.
func CreateCommand(id decode.Identity, flags string) string {
	return fmt.Sprintf("`mainstay secret create %s -n %s %s`",
		Argument(id.Name, "NAME"), Argument(id.Namespace, "NAMESPACE"), flags)
}

// MaxListedKeys limits the keys in a suggested command.
const MaxListedKeys = 20

// LiteralFlags returns the flags of `mainstay secret create` for a Secret with these keys.
func LiteralFlags(keys ...string) string {
	shown := make([]string, min(len(keys), MaxListedKeys))
	for i := range shown {
		shown[i] = Argument(keys[i], "KEY")
	}
	slices.Sort(shown)
	switch {
	case len(shown) == 0:
		shown = []string{"KEY"}
	case slices.Equal(shown, []string{corev1.TLSCertKey, corev1.TLSPrivateKeyKey}):
		return TLSFlags
	}
	return "--from-literal " + strings.Join(shown, "=... --from-literal ") + "=..."
}
