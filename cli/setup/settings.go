package setup

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/edit"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Setting is an entry of a list or a map in mainstay.yaml, or a whole field of spec.
type Setting struct {
	Field   string // its path below spec
	Key     string // "" for a list
	Value   string // text; for spec.skip, YAML
	Comment string

	isWholeField bool   // Value is the field's YAML
	label        string // if it is set, Value is the entry's YAML, and label stands for it in the summary
}

// fieldSetting returns the setting for a whole field of spec.
func fieldSetting(field string, value any) Setting {
	return Setting{Field: field, Value: yamlText(value), isWholeField: true}
}

// fieldComments explain the fields that Merge adds.
var fieldComments = map[string]string{
	"repositoryURLs": "Applications that name one of these addresses are read from the same commit.",
	"charts":         "Each of these charts is installed in a namespace that is named after its directory.",
	"compose":        "Only these Compose files of the project are deployed. Later ones override earlier ones.",
	"follow":         "These submodules are deployed from the head of their branch.",
	"namespaces":     "The repository uses these namespaces, but does not declare them.",
	"storageClasses": "A volume of class local is a directory on one node. It is not replicated.",
	"ingressClasses": "The built-in routers serve these classes, on all addresses of the nodes.",
	"loadBalancer":   "Services of type LoadBalancer get these addresses. No other cluster may use them meanwhile.",
	"skip":           "These objects are not deployed.",
}

// Merge adds settings to the text of a mainstay.yaml, and returns those that were new. It first removes the entries of
// spec.skip in replaced.
func Merge(text []byte, settings []Setting, replaced ...Setting) (merged []byte, added []Setting, err error) {
	for _, s := range replaced {
		text = s.inCluster().RemoveFrom(text)
	}
	for _, s := range settings {
		if merged, err = s.inCluster().AddTo(text, fieldComments); err != nil {
			return nil, nil, err
		}
		if !bytes.Equal(merged, text) {
			text, added = merged, append(added, s)
		}
	}
	return text, added, nil
}

func (s Setting) inCluster() edit.ClusterValue {
	v := edit.ClusterValue{Path: strings.Split("spec."+s.Field, "."), YAML: s.Value, Comment: s.Comment}
	v.IsItem = s.Key == "" && !s.isWholeField
	if s.Key != "" {
		v.Path = append(v.Path, s.Key)
	}
	if isYAML := s.Field == "skip" || s.isWholeField || s.label != ""; !isYAML {
		v.YAML = edit.Scalar(s.Value)
	}
	return v
}

// skipSetting returns the entry of spec.skip for an application or an object, or for a kind if id has no name.
func skipSetting(id source.ID, reason string) Setting {
	if id.Kind == object.ComposeKind { // it has its namespace's name
		id.Namespace = ""
	}
	isApplication := id.Name != "" && source.IsToolKind(id.Group, id.Kind)
	var rule []string
	keys := []string{"group", "kind", "namespace", "name"}
	for i, value := range []string{id.Group, id.Kind, id.Namespace, id.Name} {
		if value != "" && (keys[i] != "group" || !isApplication) {
			rule = append(rule, keys[i]+": "+edit.Scalar(value))
		}
	}
	return Setting{Field: "skip", Value: "{" + strings.Join(rule, ", ") + "}", Comment: reason}
}

// urlSetting returns the entry of spec.skip for a resource of a kustomization.
func urlSetting(url, reason string) Setting {
	return Setting{Field: "skip", Value: "{url: " + strconv.Quote(url) + "}", Comment: reason}
}
