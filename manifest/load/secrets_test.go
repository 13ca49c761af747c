package load_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestFilesThatSOPSWroteAreDecrypted(t *testing.T) {
	key, err := agekey.Load("../../internal/sops/testdata/key.txt")
	if err != nil {
		t.Fatal(err)
	}
	tree := load.Files(loadtest.ReadArchive(t, "testdata/corpus/430-sops-files.txtar").Files, "")
	result := resultOf(t)(serverLoader(key).LoadDecrypted(t.Context(), tree))
	got := map[string]string{}
	for _, o := range result.Objects {
		switch obj := o.Object.(type) {
		case *corev1.Pod:
			got["Pod"] = obj.Spec.Containers[0].Env[0].Value
		case *corev1.Secret:
			for name, value := range obj.Data {
				got[obj.Name[:1]+" "+name] = string(value)
			}
		}
	}
	want := map[string]string{
		"a password": "from-yaml",
		"b password": "from-base64",
		"c password": "from-json",
		"d PASSWORD": "from-dotenv",
		"d key.pem":  "from-binary\n",
		"Pod":        "from-patch",
	}
	if diff := cmp.Diff(want, got); diff != "" || result.messages() != "" {
		t.Errorf("%s-want +got:\n%s", result.messages(), diff)
	}
}

// `mainstay plan` uploads the Inputs and the Sources.
func TestEncryptedInputsAreSources(t *testing.T) {
	files := loadtest.ReadArchive(t, "testdata/corpus/430-sops-files.txtar").Files
	whole := resultOf(t)(new(load.Loader).Load(t.Context(), load.Files(files, "")))
	inputs, err := load.Inputs(t.Context(), load.Files(files, ""))
	if err != nil {
		t.Fatal(err)
	}
	uploaded := map[string][]byte{}
	for _, e := range append(inputs, whole.Sources...) {
		uploaded[e.Path] = files[e.Path]
	}
	got := resultOf(t)(new(load.Loader).Load(t.Context(), load.Files(uploaded, "")))
	if diff := cmp.Diff(whole.declared(), got.declared()); diff != "" {
		t.Errorf("%v\n-want +got:\n%s", got.problems, diff)
	}
}

func TestPlainSecretsShareOneNote(t *testing.T) {
	secrets := dbSecret + "---\n" + strings.Replace(dbSecret, "db", "other", 1)
	for name, want := range map[string]string{
		"a.yaml": "a.yaml:5:13: Secret default/db: has a plain-text value in Git: " +
			"run `mainstay secret encrypt a.yaml`",
		"$(id).yaml": "run `mainstay secret encrypt FILE`",
	} {
		got := resultOf(t)(new(load.Loader).Load(t.Context(), treeOf(map[string]string{name: secrets})))
		if len(got.problems) > 0 || len(got.Notes) != 1 || !strings.Contains(got.messages(), want+" (and 1 more)") {
			t.Errorf("got\n%swant %s", got.messages(), want)
		}
	}
}
