package check

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// checkEncryption reports each Secret with a plain-text value if the Cluster requires encryption. Otherwise it returns
// one note for all of them.
func (c *checker) checkEncryption(all []decode.Located) []object.Problem {
	var notes noteGroups
	for _, d := range all {
		switch {
		case d.Facts.PlainValue == yamltree.Position{}:
		case c.requiresEncryption():
			c.add(plainSecret(d, "has a plain-text value, but spec.secrets.requireEncryption is set in "+
				source.ClusterFile))
		default:
			notes.add("", func() object.Problem { return plainSecret(d, "has a plain-text value in Git") })
		}
	}
	return notes.notes()
}

func (c *checker) requiresEncryption() bool {
	if c.cluster == nil {
		return false
	}
	secrets := c.cluster.Object.(*object.Cluster).Spec.Secrets
	return secrets != nil && secrets.RequireEncryption
}

// plainSecret returns the problem or note for a Secret with a plain-text value.
func plainSecret(d decode.Located, finding string) object.Problem {
	file, _ := d.Locate(d.Facts.PlainValue)
	remedy := "run `mainstay secret encrypt " + argument(file, "FILE") + "`"
	switch {
	case source.IsKustomization(file):
		remedy = "move it to a file that the secretGenerator lists in envs, and run `mainstay secret encrypt FILE`"
	case d.File.IsEncrypted(file):
		remedy = "the rules in the file's sops section skip it; decrypt the file, and " + remedy
	}
	return d.ProblemAt(object.CodeUnencryptedSecret, d.Facts.PlainValue, "", "%s: %s", finding, remedy)
}

// plainArgument matches text that needs no quotes in a shell, and is not a flag.
var plainArgument = regexp.MustCompile(`^[\w.][\w./@+-]*$`)

// argument returns text if it is safe to paste into a shell, and otherwise name, such as NAME.
func argument(text, name string) string {
	if !plainArgument.MatchString(text) || len(text) > 255 {
		return name
	}
	return text
}

// The flags of `mainstay secret create` for Secrets with fixed keys.
const (
	registryFlags = "--docker-registry HOST --docker-username USER"
	tlsFlags      = "--tls FILE --tls-key FILE"
	authFlags     = "--from-file auth=HTPASSWD_FILE"
)

// createCommand returns the command that writes the manifest of a Secret, in backticks.
func createCommand(id decode.Identity, flags string) string {
	return fmt.Sprintf("`mainstay secret create %s -n %s %s`",
		argument(id.Name, "NAME"), argument(id.Namespace, "NAMESPACE"), flags)
}

// maxListedKeys limits the keys in a suggested command.
const maxListedKeys = 20

// referencedKeys returns the keys that objects need from each Secret, up to maxListedKeys.
func referencedKeys(all []decode.Located) map[decode.Identity][]string {
	keys := map[decode.Identity][]string{}
	for _, d := range all {
		for _, ref := range d.Facts.Refs {
			if ref.Kind != "Secret" || ref.Key == "" {
				continue
			}
			id := decode.Identity{Kind: ref.Kind, Namespace: d.ID.Namespace, Name: ref.Name}
			if key := argument(ref.Key, "KEY"); len(keys[id]) < maxListedKeys && !slices.Contains(keys[id], key) {
				keys[id] = append(keys[id], key)
			}
		}
	}
	return keys
}

// literalFlags returns the flags of `mainstay secret create` for a Secret with these keys.
func literalFlags(keys []string) string {
	keys = slices.Sorted(slices.Values(keys))
	switch {
	case len(keys) == 0:
		keys = []string{"KEY"}
	case slices.Equal(keys, []string{corev1.TLSCertKey, corev1.TLSPrivateKeyKey}):
		return tlsFlags
	}
	return "--from-literal " + strings.Join(keys, "=... --from-literal ") + "=..."
}

// addKeyAdvice returns a message suffix that says how to add a key to an encrypted Secret, and "" for other objects.
func addKeyAdvice(d decode.Located) string {
	if file, _ := d.Locate(d.Pos); d.File.IsEncrypted(file) {
		return ": add it with `mainstay secret edit " + argument(file, "FILE") + "`"
	}
	return ""
}

// certificateDetail returns why a Secret's certificate is unusable, without repeating anything that was decrypted.
func certificateDetail(secret decode.Located, detail string) string {
	if len(secret.Encrypted) > 0 {
		return "has no valid certificate and key for this host"
	}
	return detail
}

// hasHiddenCertificate reports whether a Secret has both keys of a certificate, but placeholders for values.
func hasHiddenCertificate(d decode.Located) bool {
	data := d.Object.(*corev1.Secret).Data
	return d.HasPlaceholders() && len(data[corev1.TLSCertKey]) > 0 && len(data[corev1.TLSPrivateKeyKey]) > 0
}
