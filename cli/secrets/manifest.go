package secrets

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/sops"
)

const (
	// secretFields is the encrypted_regex for manifests, unless .sops.yaml has another.
	secretFields = "^(data|stringData)$"
	// ciphertextPrefix begins every encrypted value and comment.
	ciphertextPrefix = "ENC[AES256_GCM,"
)

// parseDocuments returns the documents of a YAML or JSON text that are not empty.
func parseDocuments(text []byte) (docs []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		doc := &yaml.Node{}
		err := decoder.Decode(doc)
		if errors.Is(err, io.EOF) {
			return docs, nil
		}
		if err != nil {
			return nil, yamlError(err)
		}
		if doc.Content[0].ShortTag() != "!!null" {
			docs = append(docs, doc)
		}
	}
}

var lineInError = regexp.MustCompile(`line (\d+)`)

// yamlError keeps only the line of the parser's error, because the rest may quote a value.
func yamlError(err error) error {
	fault := &sops.Error{Message: "invalid YAML"}
	if _, wrongType := errors.AsType[*yaml.TypeError](err); wrongType {
		fault.Message = "a field is repeated, or has the wrong type"
	}
	if match := lineInError.FindStringSubmatch(err.Error()); match != nil {
		fault.Line, _ = strconv.Atoi(match[1])
	}
	return fault
}

func marshalDocuments(docs []*yaml.Node) ([]byte, error) {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	for _, doc := range docs {
		if err := encoder.Encode(doc); err != nil {
			return nil, yamlError(err)
		}
	}
	err := encoder.Close()
	return text.Bytes(), err
}

// mapping returns the mapping that a node or a document holds, or an empty one.
func mapping(node *yaml.Node) *yaml.Node {
	if node != nil && node.Kind == yaml.DocumentNode {
		node = node.Content[0]
	}
	if node == nil || node.Kind != yaml.MappingNode {
		return &yaml.Node{Kind: yaml.MappingNode}
	}
	return node
}

// indexOf returns the index of a key in the content of a mapping, or -1.
func indexOf(node *yaml.Node, key string) int {
	content := mapping(node).Content
	for i := 0; i < len(content); i += 2 {
		if content[i].Value == key {
			return i
		}
	}
	return -1
}

// field returns the node at a path of keys, or nil.
func field(node *yaml.Node, path ...string) *yaml.Node {
	for _, key := range path {
		i := indexOf(node, key)
		if i < 0 {
			return nil
		}
		node = mapping(node).Content[i+1]
	}
	return node
}

// stringAt returns the scalar at a path of keys, or "".
func stringAt(node *yaml.Node, path ...string) string {
	node = field(node, path...)
	if node == nil {
		return ""
	}
	return node.Value
}

// setField sets a key of a mapping. An existing key keeps its place.
func setField(node *yaml.Node, key string, value *yaml.Node) {
	m := mapping(node)
	if i := indexOf(m, key); i >= 0 {
		m.Content[i+1] = value
		return
	}
	m.Content = append(m.Content, quoted(key), value)
}

func deleteField(node *yaml.Node, key string) {
	if m, i := mapping(node), indexOf(node, key); i >= 0 {
		m.Content = slices.Delete(m.Content, i, i+2)
	}
}

// quoted returns a string in double quotes, the only style that preserves every string.
func quoted(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: text}
}

// manifestsIn returns the documents of a file that are Kubernetes objects, and the items of Lists.
func manifestsIn(format sops.Format, text []byte) (objects []*yaml.Node) {
	if format != sops.YAML && format != sops.JSON {
		return nil
	}
	docs, _ := parseDocuments(text) // package sops reports syntax errors
	for _, doc := range docs {
		if items := field(doc, "items"); items != nil && strings.HasSuffix(stringAt(doc, "kind"), "List") {
			objects = append(objects, items.Content...)
		} else if stringAt(doc, "apiVersion") != "" && stringAt(doc, "kind") != "" {
			objects = append(objects, doc)
		}
	}
	return objects
}

func isSecret(object *yaml.Node) bool {
	return stringAt(object, "apiVersion") == "v1" && stringAt(object, "kind") == "Secret"
}

// describe returns an object's kind and name, such as "Secret shop/db".
func describe(object *yaml.Node) string {
	name := stringAt(object, "metadata", "namespace") + "/" + stringAt(object, "metadata", "name")
	return stringAt(object, "kind") + " " + strings.TrimPrefix(name, "/")
}

// secretValue is an entry of a Secret's data or stringData.
type secretValue struct {
	section, key string
	*yaml.Node
}

// secretValues returns the values of the Secrets among objects.
func secretValues(objects ...*yaml.Node) (all []secretValue) {
	for _, object := range objects {
		for pair := range slices.Chunk(mapping(object).Content, 2) {
			section := pair[0].Value
			if !isSecret(object) || section != "data" && section != "stringData" {
				continue
			}
			for entry := range slices.Chunk(mapping(pair[1]).Content, 2) {
				all = append(all, secretValue{section, entry[0].Value, entry[1]})
			}
		}
	}
	return all
}

// checkSecrets finds mistakes in plain Secrets that would leave a value unencrypted, or that lint could not detect
// after encryption.
func checkSecrets(objects []*yaml.Node) error {
	for _, object := range objects {
		if err := checkReadableFields(object); err != nil && isSecret(object) {
			return err
		}
	}
	for _, v := range secretValues(objects...) {
		if err := v.check(); err != nil {
			return &sops.Error{Line: v.Line, Message: err.Error()}
		}
	}
	return nil
}

func checkReadableFields(secret *yaml.Node) error {
	known := []string{"apiVersion", "kind", "metadata", "type", "immutable", "data", "stringData", "$patch", "<<"}
	for pair := range slices.Chunk(mapping(secret).Content, 2) {
		if !slices.Contains(known, pair[0].Value) {
			return &sops.Error{Line: pair[0].Line, Message: "a Secret has no such field, " +
				"and it would not be encrypted: check the spelling and indentation"}
		}
	}
	if duplicate := field(secret, "metadata", "annotations", corev1.LastAppliedConfigAnnotation); duplicate != nil {
		return &sops.Error{Line: duplicate.Line, Message: "remove the annotation " +
			corev1.LastAppliedConfigAnnotation + ": it repeats the Secret's values, and would not be encrypted"}
	}
	return nil
}

func (v secretValue) check() error {
	_, notBase64 := base64.StdEncoding.DecodeString(v.Value)
	switch {
	case v.key == "<<" || v.key == "$patch" || v.Kind == yaml.AliasNode || v.ShortTag() == "!!null":
		return nil
	case len(validation.IsConfigMapKey(v.key)) > 0:
		return errInvalidKey
	case v.ShortTag() != "!!str":
		return fmt.Errorf("%s.%s must be a string: put it in quotes", v.section, v.key)
	case v.section == "data" && notBase64 != nil:
		return fmt.Errorf("data.%s is not base64: move plain text to stringData", v.key)
	}
	return nil
}

// exposedKeys returns the keys of Secrets whose values are readable in an encrypted file.
func exposedKeys(format sops.Format, encrypted []byte) (keys []string) {
	for _, v := range secretValues(manifestsIn(format, encrypted)...) {
		if v.ShortTag() == "!!str" && v.Value != "" && !strings.HasPrefix(v.Value, ciphertextPrefix) {
			keys = append(keys, v.section+"."+v.key)
		}
	}
	return keys
}
