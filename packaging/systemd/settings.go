package systemd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// DataDirVariable sets the data directory. The agent's unit sets it, so the flags file could not override it.
const DataDirVariable = "MAINSTAY_DATA_DIR"

// GitTokenVariable holds the token of the repository.
const GitTokenVariable = "MAINSTAY_GIT_TOKEN"

// The default data directories of the services.
const (
	serverDataDir = "/var/lib/mainstay"
	AgentDataDir  = "/var/lib/mainstay-node" // as in the agent's unit
)

// settings are the contents of a service's two files, and what they select.
type settings struct {
	flags, environment []byte
	dataDir            string
	gitHost            string // the host that gets the Git token, or ""
}

// mergeSettings adds the service's flags and environment to those that are already on disk.
func (h Host) mergeSettings(s Service) (merged settings, err error) {
	flags, flagsErr := readOptional(h.path(s.FlagsFile()))
	environment, environmentErr := readOptional(h.path(s.environmentFile()))
	if err := errors.Join(flagsErr, environmentErr); err != nil {
		return merged, err
	}
	if merged.flags, err = mergeFlags(flags, s.Flags); err != nil {
		return merged, fmt.Errorf("%s %w", s.FlagsFile(), err)
	}
	if merged.environment, err = mergeEnvironment(environment, s.Environment); err != nil {
		return merged, err
	}
	merged.dataDir = cmp.Or(variableIn(merged.environment, DataDirVariable), AgentDataDir)
	if s.Command != "agent" {
		var file struct {
			DataDir   string `yaml:"data-dir"`
			Repo      string `yaml:"repo"`
			TokenFile string `yaml:"git-token-file"`
		}
		_ = yaml.Unmarshal(merged.flags, &file) // the service reports a value of the wrong type
		merged.dataDir = cmp.Or(variableIn(merged.environment, DataDirVariable), file.DataDir, serverDataDir)
		hasToken := file.TokenFile != "" || variableIn(merged.environment, GitTokenVariable) != ""
		if repo, err := url.Parse(file.Repo); err == nil && hasToken && strings.HasPrefix(repo.Scheme, "http") {
			merged.gitHost = repo.Host
		}
	}
	return merged, nil
}

// createdHeader is the first line of the settings that Mainstay has created. debian/postrm deletes no others.
const createdHeader = "# Created by --install. Purging the package deletes this file."

func (h Host) writeSettings(s Service, merged settings) error {
	if err := writeSettingsFile(h.path(s.environmentFile()), merged.environment); err != nil {
		return err
	}
	return writeSettingsFile(h.path(s.FlagsFile()), merged.flags)
}

// writeSettingsFile writes a file that only root can read, because it may hold credentials.
func writeSettingsFile(path string, text []byte) error {
	if !exists(path) {
		text = append([]byte(createdHeader+"\n"), text...)
	}
	return writeFile(path, bytes.NewReader(text), 0o600)
}

func readOptional(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// mergeFlags sets flags in the text of a flags file. It keeps the other flags, and the comments.
func mergeFlags(text []byte, flags map[string][]string) ([]byte, error) {
	errMalformed := errors.New("must be a YAML mapping of flags to values: correct or delete it")
	var document yaml.Node
	if yaml.Unmarshal(text, &document) != nil { // the error could quote a secret
		return nil, errMalformed
	}
	if len(flags) == 0 {
		return text, nil
	}
	if len(document.Content) == 0 {
		comments := strings.TrimSpace(string(text))
		document = yaml.Node{Kind: yaml.DocumentNode, HeadComment: comments}
		document.Content = []*yaml.Node{{Kind: yaml.MappingNode}}
	}
	mapping := document.Content[0]
	if mapping.Kind != yaml.MappingNode {
		return nil, errMalformed
	}
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		var value any = flags[name]
		if len(flags[name]) == 1 {
			value = flags[name][0]
		}
		if err := valueNode(mapping, name).Encode(value); err != nil {
			return nil, err
		}
	}
	return yaml.Marshal(&document)
}

// valueNode returns the value of a key. It adds the key if it is missing.
func valueNode(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	value := new(yaml.Node)
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
	return value
}

// These convert the text between double quotes in an EnvironmentFile: see systemd.exec(5).
var (
	escaper   = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", `$`, `\$`)
	unescaper = strings.NewReplacer(`\\`, `\`, `\"`, `"`, "\\`", "`", `\$`, `$`)
)

// mergeEnvironment sets variables in the text of an EnvironmentFile. It keeps the other lines.
func mergeEnvironment(text []byte, variables map[string]string) ([]byte, error) {
	var merged bytes.Buffer
	for line := range strings.Lines(string(text)) {
		name, _, _ := strings.Cut(line, "=")
		if _, isReplaced := variables[strings.TrimSpace(name)]; !isReplaced {
			merged.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if strings.ContainsAny(variables[name], "\r\n") {
			return nil, fmt.Errorf("the value of %s must be a single line", name)
		}
		fmt.Fprintf(&merged, "%s=\"%s\"\n", name, escaper.Replace(variables[name]))
	}
	return merged.Bytes(), nil
}

// variableIn returns the value of a variable in an EnvironmentFile, or "".
func variableIn(environment []byte, name string) (found string) {
	for line := range strings.Lines(string(environment)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+"="); ok {
			found = unescaper.Replace(strings.Trim(value, `"'`))
		}
	}
	return found
}
