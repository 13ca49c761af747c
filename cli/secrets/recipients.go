package secrets

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// errNoRecipients means that neither .sops.yaml nor mainstay.yaml names any public key.
var errNoRecipients = errors.New("no public key is configured: run `mainstay key create` in the repository.\n" +
	"If you already have a key, add the output of `mainstay key public FILE` to mainstay.yaml:\n" +
	"  spec:\n    secrets:\n      recipients: [age1…]")

// settings say how to encrypt a file.
type settings struct {
	recipients []string
	rule       creationRule // zero if the recipients come from mainstay.yaml
}

// settingsFor returns the settings for a file, which need not exist: those of the first matching rule in .sops.yaml,
// or else the recipients in mainstay.yaml.
func (w *Workspace) settingsFor(path string) (settings, error) {
	config, rules, err := w.rulesFor(filepath.Dir(path))
	if err != nil {
		return settings{}, err
	}
	for _, rule := range rules {
		if rule.path.MatchString(relativeTo(filepath.Dir(config), path)) {
			recipients, err := rule.recipients()
			return settings{recipients, rule}, err
		}
	}
	recipients, err := w.clusterRecipients(filepath.Dir(path))
	if err != nil || len(recipients) > 0 {
		return settings{recipients: recipients}, err
	}
	if config == "" {
		return settings{}, errNoRecipients
	}
	if _, isKey := clusterKeyDir(path); isKey && commonRecipients(rules) != nil {
		return settings{recipients: commonRecipients(rules)}, nil // rules that were written for Flux match only YAML
	}
	return settings{}, fmt.Errorf("no rule in %s matches %s: add one, with a path_regex and the age public keys",
		display(config), relativeTo(filepath.Dir(config), path))
}

// rulesFor returns the path and the rules of the .sops.yaml that sops would use if it ran in dir, or else in the
// cluster's directory. The path is "" if there is no such file.
func (w *Workspace) rulesFor(dir string) (config string, rules []creationRule, err error) {
	found := findUpward(dir, sopsConfigFile)
	if found == "" {
		cluster, err := w.clusterDir(dir)
		if err != nil {
			return "", nil, err
		}
		if cluster != "" {
			found = findUpward(cluster, sopsConfigFile)
		}
	}
	if found == "" {
		return "", nil, nil
	}
	config = filepath.Join(found, sopsConfigFile)
	rules, err = readRules(config)
	return config, rules, err
}

// clusterRecipients returns spec.secrets.recipients of the cluster that a file in dir belongs to.
func (w *Workspace) clusterRecipients(dir string) ([]string, error) {
	dir, err := w.clusterDir(dir)
	path := filepath.Join(dir, source.ClusterFile)
	if err != nil || dir == "" || !exists(path) {
		return nil, err
	}
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	docs, err := parseDocuments(text)
	if err != nil {
		return nil, inFile(path, err)
	}
	for _, doc := range docs {
		list := field(doc, "spec", "secrets", "recipients")
		if list == nil {
			continue
		}
		var recipients []string
		if err := list.Decode(&recipients); err != nil {
			return nil, fmt.Errorf("%s:%d: spec.secrets.recipients must be a list", display(path), list.Line)
		}
		return checkRecipients(recipients, fmt.Sprintf("%s:%d", display(path), list.Line))
	}
	return nil, nil
}

// commonRecipients returns the recipients if all rules have the same ones, and otherwise nil.
func commonRecipients(rules []creationRule) (common []string) {
	for _, rule := range rules {
		recipients, err := rule.recipients()
		if err != nil || common != nil && !slices.Equal(common, recipients) {
			return nil
		}
		common = recipients
	}
	return common
}

// checkRecipients validates public keys, and returns them sorted and without duplicates.
func checkRecipients(recipients []string, source string) ([]string, error) {
	for i, recipient := range recipients {
		if err := agekey.CheckRecipient(recipient); err != nil {
			return nil, fmt.Errorf("%s: recipient %d: %w", source, i+1, err)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(recipients))), nil
}
