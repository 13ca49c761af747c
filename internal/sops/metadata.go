package sops

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	metadataKey  = "sops"
	dotenvPrefix = metadataKey + "_"
	// version is the version of sops whose format we write.
	version = "3.13.3"
)

// metadata is the entry "sops" of a file. Entries that we don't know are kept as they are.
type metadata struct {
	*node
	wrappedKeys  []*node // the data key, for each of File.Recipients
	mac          *node
	lastModified string // the context of the MAC
}

func isMetadata(format Format, entry *node) bool {
	if format == Dotenv {
		return strings.HasPrefix(entry.key, dotenvPrefix)
	}
	return entry.key == metadataKey
}

func newMetadata(rules Rules) *node {
	m := &node{kind: mapNode, key: metadataKey}
	m.set(&node{key: "version", value: version})
	for name, rule := range rules.byName() {
		if *rule != "" {
			m.set(&node{key: name, value: *rule})
		}
	}
	if rules.MACOnlyEncrypted {
		m.set(&node{key: "mac_only_encrypted", value: true})
	}
	return m
}

// takeMetadata removes the metadata from every document, and reads that of the first. The others have copies.
func (f *File) takeMetadata() error {
	var first []*node
	for i, document := range f.tree.documents {
		for _, entry := range document.children {
			if !isMetadata(f.Format, entry) {
				continue
			}
			if entry.start < 0 {
				return entry.errorf("the key sops must be at the start of a line: restore the file from Git")
			}
			f.edits = append(f.edits, edit{span: entry.span, value: removed})
			if i == 0 {
				first = append(first, entry)
			}
		}
		document.children = slices.DeleteFunc(document.children, func(n *node) bool { return isMetadata(f.Format, n) })
	}
	if f.Format == Dotenv && len(first) > 0 {
		first = []*node{unflattenMetadata(first)}
	}
	if len(first) != 1 || first[0].kind != mapNode {
		return &Error{Line: 1, Column: 1, Message: "the first document must have one map named sops: " +
			"keep encrypted and plain documents in separate files"}
	}
	f.metadata = &metadata{node: first[0]}
	if err := f.readKeys(); err != nil {
		return err
	}
	if err := f.readRules(); err != nil {
		return err
	}
	if err := f.metadata.readMAC(); err != nil {
		return cmp.Or(f.CheckRecipients(), err)
	}
	return nil
}

func (f *File) readKeys() error {
	m := f.metadata
	for _, entry := range m.children {
		name, _, flattened := strings.Cut(entry.key, "__")
		switch {
		case !flattened && (entry.kind != listNode || len(entry.children) == 0):
		case name == "key_groups":
			return entry.errorf("key groups are not supported: " +
				"replace key_groups in .sops.yaml with `age: RECIPIENT`, and run `sops updatekeys` on the file")
		case name != "age":
			f.OtherKeys = append(f.OtherKeys, name)
		default:
			for _, item := range entry.children {
				if item.kind == commentNode {
					continue
				}
				recipient, wrapped := strings.TrimSpace(item.get("recipient").text()), item.get("enc")
				if recipient == "" || wrapped.text() == "" {
					return item.errorf("an entry of sops.age lacks recipient or enc: restore the file from Git")
				}
				f.Recipients = append(f.Recipients, recipient)
				m.wrappedKeys = append(m.wrappedKeys, wrapped)
			}
		}
	}
	slices.Sort(f.OtherKeys)
	f.OtherKeys = slices.Compact(f.OtherKeys)
	return nil
}

// CheckRecipients returns an error unless the file is encrypted for an age key.
func (f *File) CheckRecipients() error {
	if len(f.Recipients) == 0 {
		return f.metadata.errorf("the file is not encrypted for an age key: " +
			"add the cluster's public key with `sops rotate -i --add-age RECIPIENT FILE`")
	}
	return nil
}

func (f *File) readRules() error {
	for name, rule := range f.Rules.byName() {
		*rule = f.metadata.get(name).text()
	}
	if f.Rules.count() == 0 {
		f.Rules.UnencryptedSuffix = defaultUnencryptedSuffix
	}
	if entry := f.metadata.get("mac_only_encrypted"); entry != nil {
		f.Rules.MACOnlyEncrypted, _ = strconv.ParseBool(fmt.Sprint(entry.value))
	}
	if _, err := f.Rules.compile(); err != nil {
		return f.metadata.errorf("%s", err)
	}
	return nil
}

func (m *metadata) readMAC() error {
	m.mac = m.get("mac")
	if _, err := parseCiphertext(m.mac.text()); err != nil {
		return m.errorf("sops.mac is missing or damaged: restore the file from Git")
	}
	entry := m.get("lastmodified")
	text := entry.text()
	if entry != nil && entry.value != nil { // A formatter may have removed the quotes.
		text, _ = marshalValue(entry.value)
	}
	modified, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return m.errorf("sops.lastmodified is missing or damaged: restore the file from Git")
	}
	m.lastModified = modified.Format(time.RFC3339)
	return nil
}
