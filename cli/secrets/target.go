package secrets

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/sops"
)

// target is the file that Create writes, in plain text.
type target struct {
	before  []byte // the file's content; nil if it is new
	docs    []*yaml.Node
	secret  *yaml.Node // one of docs
	encrypt func(plain []byte) ([]byte, error)
}

// openTarget returns the file to which v will be added.
func (w *Workspace) openTarget(s *Secret, v values) (*target, error) {
	t := &target{}
	text := fmt.Appendf(nil, "apiVersion: v1\nkind: Secret\nmetadata:\n  name: %q\n", s.Name)
	if s.Namespace != "" {
		text = fmt.Appendf(text, "  namespace: %q\n", s.Namespace)
	}
	if exists(s.File) {
		if !s.Overwrite {
			return nil, fmt.Errorf("%s already exists: add --overwrite to change its values, or choose another --file",
				display(s.File))
		}
		var err error
		if t.before, err = readFile(s.File); err != nil {
			return nil, err
		}
		text = t.before
	}
	if err := t.parse(s, text); err != nil {
		return nil, err
	}
	if sops.IsEncrypted(text) {
		file, err := sops.Parse(s.File, text)
		if err != nil {
			return nil, inFile(s.File, err)
		}
		if kept := t.keptSecrets(file, v); kept != "" {
			return t, w.decryptTarget(t, s, file, kept)
		}
		for _, doc := range t.docs {
			deleteField(doc, "sops")
		}
	}
	set, err := w.settingsFor(s.File)
	rules := sops.Rules{
		EncryptedRegex:   cmp.Or(set.rule.Rules.EncryptedRegex, secretFields),
		MACOnlyEncrypted: set.rule.Rules.MACOnlyEncrypted,
	}
	t.encrypt = func(plain []byte) ([]byte, error) { return sops.Encrypt(sops.YAML, plain, set.recipients, rules) }
	return t, err
}

// parse sets docs and secret.
func (t *target) parse(s *Secret, text []byte) (err error) {
	if t.docs, err = parseDocuments(text); err != nil {
		return inFile(s.File, err)
	}
	matches := slices.DeleteFunc(slices.Clone(t.docs), func(doc *yaml.Node) bool {
		namespace := cmp.Or(stringAt(doc, "metadata", "namespace"), corev1.NamespaceDefault)
		sameName := isSecret(doc) && stringAt(doc, "metadata", "name") == s.Name
		return !sameName || s.Namespace != "" && s.Namespace != namespace
	})
	switch len(matches) {
	case 0:
		return fmt.Errorf("%s does not declare Secret %s: check the name and --namespace, or choose another --file",
			display(s.File), strings.TrimPrefix(s.Namespace+"/"+s.Name, "/"))
	case 1:
		t.secret = matches[0]
		return nil
	}
	return fmt.Errorf("%s has several Secrets named %s: choose one with --namespace", display(s.File), s.Name)
}

// keptSecrets describes the encrypted values in a file that v does not replace. It returns "" if there are none. The
// file can then be rewritten without the private key.
func (t *target) keptSecrets(file *sops.File, v values) string {
	var keys []string
	replaced := 0
	for _, old := range secretValues(t.secret) {
		_, given := v[old.key]
		switch {
		case !strings.HasPrefix(old.Value, ciphertextPrefix):
		case given:
			replaced++
		default:
			keys = append(keys, old.key)
		}
	}
	switch {
	case len(keys) > 0:
		return "its other values (" + strings.Join(keys, ", ") + ")"
	case len(file.Values) > replaced || bytes.Contains(t.before, []byte(",type:comment]")):
		return "its other encrypted content"
	case len(file.OtherKeys) > 0:
		return "its " + strings.Join(file.OtherKeys, " and ") + " keys"
	}
	return ""
}

// decryptTarget replaces the documents of t with their plaintext.
func (w *Workspace) decryptTarget(t *target, s *Secret, file *sops.File, kept string) error {
	key, err := w.Key()
	if err != nil {
		return err
	}
	plain, err := file.Decrypt(key)
	if _, missing := errors.AsType[*sops.MissingKeyError](err); missing {
		return fmt.Errorf("%s was not changed: keeping %s needs the private key.\n"+
			"Add --key-file FILE, or give every value again. To start over, delete the file first",
			display(s.File), kept)
	}
	if err != nil {
		return inFile(s.File, err)
	}
	text, err := plain.Bytes()
	if err != nil {
		return inFile(s.File, err)
	}
	t.encrypt = plain.Update
	return t.parse(s, text)
}

// render returns the encrypted file with the new values.
func (t *target) render(s *Secret, v values) ([]byte, error) {
	if s.Type != "" {
		setField(t.secret, "type", quoted(s.Type))
	}
	size := 0
	for _, key := range slices.Sorted(maps.Keys(v)) {
		size += len(v[key])
		t.set(key, v[key])
	}
	if size > corev1.MaxSecretSize {
		return nil, errors.New("the values are larger than 1 MiB, the limit for a Secret")
	}
	if err := checkSecrets(t.docs); err != nil {
		return nil, inFile(s.File, err)
	}
	text, err := marshalDocuments(t.docs)
	if err == nil {
		err = checkExact(sops.YAML, text)
	}
	if err == nil {
		text, err = t.encrypt(text)
	}
	if err != nil {
		return nil, inFile(s.File, err)
	}
	for _, exposed := range exposedKeys(sops.YAML, text) {
		if _, key, _ := strings.Cut(exposed, "."); v[key] != nil {
			return nil, fmt.Errorf("%s would stay in plain text, so nothing was written: "+
				"encrypted_regex in %s must match data and stringData", exposed, sopsConfigFile)
		}
	}
	return text, nil
}

// set stores text in stringData, where it is easy to edit, and other values in data. A key in data stays there.
func (t *target) set(key string, value []byte) {
	section, other, text := "stringData", "data", string(value)
	unprintable := func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }
	isText := utf8.Valid(value) && !bytes.ContainsFunc(value, unprintable)
	isAlteredByFlux := strings.Contains(text, "$$") // postBuild would turn it into $, but not in base64
	if !isText || isAlteredByFlux || field(t.secret, "data", key) != nil {
		section, other, text = other, section, base64.StdEncoding.EncodeToString(value)
	}
	deleteField(field(t.secret, other), key)
	entries := mapping(field(t.secret, section))
	setField(entries, key, quoted(text))
	setField(t.secret, section, entries)
}
