package secrets

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

const historyWarning = "Warning: if the plain values were ever committed, Git's history still has them. Change them."

// Encrypt encrypts files in place. If one fails, it changes none. It skips files that are already encrypted.
// Unless keys is "", it encrypts only the variables that this regular expression matches. The others can then be
// changed without the key.
func (w *Workspace) Encrypt(paths []string, keys string) error {
	if _, err := regexp.Compile(keys); err != nil {
		return fmt.Errorf("--keys: %w", err)
	}
	changes := map[string][]byte{}
	var errs []error
	for _, path := range resolveAll(paths) {
		text, err := w.encryptFile(path, keys)
		if text != nil {
			changes[path] = text
		}
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return unchangedError(err)
	}
	if err := WriteFiles(changes); err != nil || len(changes) == 0 {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(changes)) {
		w.printf("Encrypted %s.", display(path))
		w.listReadable(changes[path])
		w.warnIfExposed(path, changes[path])
		w.adviseOnOtherObjects(path, changes[path])
	}
	for _, path := range slices.Sorted(maps.Keys(changes)) {
		w.ensureClusterKey(filepath.Dir(path))
	}
	w.printf(historyWarning)
	return nil
}

func unchangedError(err error) error { return fmt.Errorf("%w\nNo file was changed", err) }

// resolveAll resolves paths, and removes duplicates.
func resolveAll(paths []string) (resolved []string) {
	for _, path := range paths {
		resolved = append(resolved, resolve(path))
	}
	slices.Sort(resolved)
	return slices.Compact(resolved)
}

// formatOf returns the format in which a plain file is encrypted.
func formatOf(path string) sops.Format {
	switch format := sops.FormatOf(path); {
	case format == sops.INI:
		return sops.Binary
	case format == sops.Binary && strings.HasPrefix(filepath.Base(path), ".env."): // such as .env.production
		return sops.Dotenv
	default:
		return format
	}
}

// isReformatted reports whether encrypting and decrypting valid YAML would change its bytes. For example, SOPS turns
// 1.10 into 1.1, which may matter to the program that reads the file.
func isReformatted(text []byte) bool {
	key, _, err := agekey.Generate()
	if err != nil {
		return false
	}
	encrypted, _ := sops.Encrypt(sops.YAML, text, key.Recipients(), sops.Rules{})
	file, err := sops.Parse("", encrypted)
	if err != nil {
		return false // the error is reported when the file is encrypted
	}
	plain, err := file.Decrypt(key)
	if err != nil {
		return false
	}
	decrypted, _ := plain.Bytes()
	return !bytes.Equal(decrypted, text)
}

// encryptFile returns a file's encrypted content, or nil if it is already encrypted.
func (w *Workspace) encryptFile(path, keys string) ([]byte, error) {
	plain, err := readFile(path)
	if err != nil {
		return nil, err
	}
	if sops.IsEncrypted(plain) {
		if _, err := sops.Parse(path, plain); err != nil { // somebody may have added a plain value by hand
			return nil, inFile(path, err)
		}
		w.printf("%s is already encrypted.", display(path))
		return nil, nil
	}
	format := formatOf(path)
	if keys != "" && sops.FormatOf(path) == sops.Binary { // an env_file may have any name
		format = sops.Dotenv
	}
	objects := manifestsIn(format, plain)
	if err := errors.Join(checkEncryptable(path, plain), checkSecrets(objects)); err != nil {
		return nil, inFile(path, err)
	}
	set, err := w.settingsFor(path)
	if err != nil {
		return nil, err
	}
	if len(objects) == 0 && format == sops.YAML && isReformatted(plain) {
		format = sops.Binary
	}
	rules := encryptionRules(objects, set.rule.Rules)
	if keys != "" {
		rules = sops.Rules{EncryptedRegex: keys, MACOnlyEncrypted: true}
	}
	if keys != "" && format != sops.Dotenv {
		return nil, inFile(path, errors.New("--keys is only for files such as .env and app.env"))
	}
	text, err := sops.Encrypt(format, plain, set.recipients, rules)
	if err == nil {
		err = cmp.Or(checkExact(format, plain), requireValues(path, text))
	}
	if err != nil {
		return nil, inFile(path, err)
	}
	w.warnAboutVariables(path, plain, text)
	return text, nil
}

// encryptionRules returns what to encrypt in a file with these Kubernetes objects.
func encryptionRules(objects []*yaml.Node, configured sops.Rules) sops.Rules {
	everything := sops.Rules{MACOnlyEncrypted: configured.MACOnlyEncrypted}
	if len(objects) == 0 {
		return everything // the usual rule, which selects data and stringData, would encrypt nothing
	}
	if configured == everything {
		configured.EncryptedRegex = secretFields
	}
	return configured
}

// checkEncryptable rejects files that must stay readable, and age keys, which could lock the user out.
func checkEncryptable(path string, plain []byte) error {
	switch name := filepath.Base(path); {
	case slices.Contains(kustomizationFiles, name):
		return errors.New("a kustomization must stay readable: move its literals to a .env file, and encrypt that")
	case slices.Contains(project.FileNames, name) && len(manifestsIn(sops.YAML, plain)) == 0:
		return errors.New("a Compose file must stay readable: move its secrets to .env, and encrypt that")
	case len(plain) == 0:
		return errors.New("the file is empty")
	case name == source.ClusterFile, name == sopsConfigFile:
		return errors.New("this file must stay readable")
	case bytes.HasPrefix(plain, []byte("AGE-SECRET-KEY-")), bytes.Contains(plain, []byte("\nAGE-SECRET-KEY-")):
		return errors.New("this is an age key, and encrypting it in place could lock you out: keep it outside Git")
	}
	return nil
}

// requireValues returns an error if no value was encrypted.
func requireValues(path string, encrypted []byte) error {
	file, err := sops.Parse(path, encrypted)
	if err == nil && len(file.Values) == 0 && file.Format == sops.Dotenv {
		return errors.New("nothing to encrypt: no variable has a value, or none matches --keys")
	}
	if err == nil && len(file.Values) == 0 {
		return errors.New("nothing to encrypt: in a manifest, only data and stringData are encrypted, " +
			"unless encrypted_regex in " + sopsConfigFile + " selects other fields")
	}
	return err
}

// adviseOnOtherObjects points out that the MAC also covers the objects that share a file with a Secret.
func (w *Workspace) adviseOnOtherObjects(path string, encrypted []byte) {
	objects := manifestsIn(formatOf(path), encrypted)
	other := slices.IndexFunc(objects, func(object *yaml.Node) bool { return !isSecret(object) })
	if other >= 0 && slices.ContainsFunc(objects, isSecret) {
		w.printf("Note: any change to this file now needs `mainstay secret edit` and the key, even one to %s.\n"+
			"Consider moving the Secrets to a file of their own.", describe(objects[other]))
	}
}
