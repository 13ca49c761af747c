package remote

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"path"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// FuzzArchive checks that each member of an accepted archive is inside it, and has a parent.
func FuzzArchive(f *testing.F) {
	packed, err := PackMembers(map[string]Member{
		"chart/values.yaml": {Mode: filetree.ModeFile, Data: []byte("a: b\n")},
		"chart/link":        {Mode: filetree.ModeSymlink, Data: []byte("values.yaml")},
		"module":            {Mode: filetree.ModeSubmodule},
	})
	if err != nil {
		f.Fatal(err)
	}
	r, _ := gzip.NewReader(bytes.NewReader(packed))
	seed, _ := io.ReadAll(r)
	f.Add(seed, "chart/../x")
	f.Add(seed, "chart")
	compressor, _ := gzip.NewWriterLevel(nil, gzip.NoCompression)
	f.Fuzz(func(t *testing.T, archive []byte, firstName string) {
		var data bytes.Buffer
		compressor.Reset(&data)
		// A header has a checksum, so fuzzing the bytes would hardly ever change a name.
		_ = tar.NewWriter(compressor).WriteHeader(&tar.Header{Name: firstName})
		_, _ = compressor.Write(archive)
		_ = compressor.Close()
		members, _ := unpack(t.Context(), data.Bytes())
		for name := range members {
			_, hasParent := members[filetree.Parent(name)]
			if name != "" && (!hasParent || path.Clean("/"+name) != "/"+name) {
				t.Errorf("the archive has the member %q", name)
			}
		}
	})
}

// FuzzURL checks that the public form of an address has no credentials, and that an address names its own repository.
func FuzzURL(f *testing.F) {
	f.Add("git@git.example.com:ops/shop.git")
	f.Add("https://user:password@Example.com:443/charts/?token=a")
	f.Add("oci://[2001:db8::1]:5000/chart")
	f.Fuzz(func(t *testing.T, address string) {
		if u := ParseURL(PublicURL(address)); u != nil && (u.User != nil || u.RawQuery != "") {
			t.Errorf("the public address is %q", PublicURL(address))
		}
		if address != "" && !SameRepository(address, address) {
			t.Error("the address differs from itself")
		}
	})
}
