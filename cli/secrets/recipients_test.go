package secrets

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

func clusterWith(id identity) string {
	return "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nspec: {secrets: {recipients: [" + id.public + "]}}\n"
}

func TestRecipientsComeFromTheFirstMatchingRule(t *testing.T) {
	f := newFixture(t)
	a, b, fallback := f.newIdentity(), f.newIdentity(), f.newIdentity()
	f.write(source.ClusterFile, clusterWith(fallback))
	f.write("nested/"+sopsConfigFile, "creation_rules: [{path_regex: ^db, age: "+b.public+"}]")
	f.write(sopsConfigFile, strings.NewReplacer("$A", a.public, "$B", b.public).Replace(`keys: [&a $A]
creation_rules:
- {path_regex: ^string/, age: "$A,\n $B,", pgp: ""}
- {path_regex: ^list/, age: [$B, *a, $B]}
- {path_regex: ^group/, key_groups: [{age: [*a]}], shamir_threshold: 1}
- {path_regex: ^(string|list|group|nested)/, pgp: ABCD}
`))
	for dir, want := range map[string][]identity{
		"string": {a, b}, "list": {a, b}, "group": {a}, "nested": {b}, "other": {fallback},
	} {
		f.must(f.create(Secret{Name: "db", Literals: []string{"a=b"}, File: dir + "/db.yaml"}))
		f.expectRecipients(dir+"/db.yaml", want...)
	}
}

func TestUnusableRulesAreRefused(t *testing.T) {
	f := newFixture(t)
	id := f.newIdentity()
	create := func() error { return f.create(literals("a=" + password)) }
	f.expectError("run `mainstay key create`", create)
	for rule, want := range map[string]string{
		"{path_regex: other, age: $A}":            "no rule in .sops.yaml matches db.sops.yaml",
		"{path_regex: '(', age: $A}":              ".sops.yaml:2: path_regex",
		"{age: $A, pgp: ABCD}":                    ".sops.yaml:2: pgp is not supported",
		"{age: $A, encrypted_regexp: a}":          "encrypted_regexp is not supported",
		"{key_groups: [{age: [$A], kms: [a]}]}":   "kms is not supported",
		"{key_groups: [{age: [$A]}, {age: []}]}":  "several key_groups",
		"{path_regex: db}":                        "has no public key",
		"{age: AGE-SECRET-KEY-" + password + "}":  "this is a private key",
		"{age: {" + password + ": 1}}":            ".sops.yaml:2: a field is repeated, or has the wrong type",
		"{age: $A, encrypted_regex: ^password$ }": "stringData.a would stay in plain text",
	} {
		f.write(sopsConfigFile, "creation_rules:\n- "+strings.ReplaceAll(rule, "$A", id.public))
		f.expectError(want, create)
	}
}

func TestClusterKeyIsWrittenBesideMainstayYAML(t *testing.T) {
	f := newFixture(t)
	id := f.newIdentity()
	f.write("clusters/prod/"+source.ClusterFile, "")
	// This is the rule from Flux's manual, which does not match the cluster key.
	f.write(sopsConfigFile, "creation_rules: [{path_regex: .*.yaml, encrypted_regex: ^(data|stringData)$, age: "+
		id.public+"}]")
	f.must(f.create(Secret{Name: "db", Literals: []string{"a=b"}, File: "apps/db.yaml"}))
	f.expectRecipients("clusters/prod/"+clusterkey.Path, id)
}

func TestSeveralClustersHaveTheirOwnKeys(t *testing.T) {
	f := newFixture(t)
	prod, test := f.newIdentity(), f.newIdentity()
	f.write("prod/"+source.ClusterFile, clusterWith(prod))
	f.write("test/"+source.ClusterFile, clusterWith(test))
	f.expectError("choose one with --path prod or --path test", func() error { return f.create(literals("a=b")) })
	f.expectError("choose one with --path", func() error { return f.workspace().CreateKey("") })

	f.must(f.create(Secret{Name: "db", Literals: []string{"a=b"}, File: "test/apps/db.yaml"}))
	f.expectRecipients("test/apps/db.yaml", test)
	f.expectRecipients("test/"+clusterkey.Path, test)

	f.path = "../prod"
	f.expectError("not a directory of the repository", func() error { return f.create(literals("a=b")) })
	f.path = "prod"
	f.must(f.create(literals("a=b")))
	f.expectRecipients("db.sops.yaml", prod)
	f.expectRecipients("prod/"+clusterkey.Path, prod)

	f.keyFile = test.file
	f.must(f.rekey())
	f.expectRecipients("test/apps/db.yaml", test)
}
