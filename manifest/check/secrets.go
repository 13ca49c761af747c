package check

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// checkEncryption reports each Secret with a plain-text value if the Cluster requires encryption. Otherwise it adds
// one note for all of them.
func checkEncryption(c *manifest.Compilation) {
	var notes manifest.NoteGroups
	for _, d := range c.All {
		switch {
		case d.Facts.PlainValue == yamltree.Position{}:
		case c.Settings.Secrets != nil && c.Settings.Secrets.RequireEncryption:
			c.Reject(plainSecret(d, "has a plain-text value, but spec.secrets.requireEncryption is set in "+
				source.ClusterFile))
		default:
			notes.Add("", func() object.Problem { return plainSecret(d, "has a plain-text value in Git") })
		}
	}
	c.Note(notes.Notes()...)
}

// plainSecret returns the problem or note for a Secret with a plain-text value.
func plainSecret(d decode.Located, finding string) object.Problem {
	file := d.Locate(d.Facts.PlainValue).Path
	remedy := "run `mainstay secret encrypt " + manifest.Argument(file, "FILE") + "`"
	// `secret encrypt` would find nothing in the values of a HelmRelease or an Application.
	isInline := d.Release != "" && d.Application != nil && d.Application.Object.Place("spec").Path == file
	switch {
	case isInline && d.Application.Kind == "HelmRelease":
		remedy = "move it to a Secret that you create with `mainstay secret create`, and refer to that in valuesFrom"
	case isInline, d.Release != "" && source.IsKustomization(file):
		remedy = "move it to a values file of its own, and run `mainstay secret encrypt FILE`; " +
			"or give the chart the name of a Secret that you create with `mainstay secret create`"
	case source.IsKustomization(file):
		remedy = "move it to a file that the secretGenerator lists in envs, and run `mainstay secret encrypt FILE`"
	case d.File.IsEncrypted(file):
		remedy = "the rules in the file's sops section skip it; run `mainstay secret decrypt` on the file, and " +
			remedy
	}
	return d.ProblemAt(object.CodeUnencryptedSecret, d.Facts.PlainValue, "", "%s: %s", finding, remedy)
}

// referencedKeys returns the keys that objects need from each Secret, up to manifest.MaxListedKeys.
func referencedKeys(all []decode.Located) map[decode.Identity][]string {
	keys := map[decode.Identity][]string{}
	for _, d := range all {
		for _, ref := range d.Facts.Refs {
			if ref.Kind != "Secret" || ref.Key == "" {
				continue
			}
			id := decode.Identity{Kind: ref.Kind, Namespace: d.ID.Namespace, Name: ref.Name}
			if key := manifest.Argument(ref.Key, "KEY"); len(keys[id]) < manifest.MaxListedKeys &&
				!slices.Contains(keys[id], key) {
				keys[id] = append(keys[id], key)
			}
		}
	}
	return keys
}

// addKeyAdvice returns a message suffix that says how to add a key to an encrypted Secret, and "" for other objects.
func addKeyAdvice(d decode.Located) string {
	if file := d.Place().Path; d.File.IsEncrypted(file) {
		return ": add it with `mainstay secret edit " + manifest.Argument(file, "FILE") + "`"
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
