package convert

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

const (
	// maxChunkBytes limits the data of one ConfigMap or Secret. As JSON, text can be six times as large.
	maxChunkBytes = 480 << 10
	// maxChunkKeys keeps the annotation with the files' paths small.
	maxChunkKeys = 100

	plainMode      = 0o644
	executableMode = 0o755
)

// plainKey matches the file names that can be keys as they are.
var plainKey = lazyPattern(`^\.?[\w-][\w.-]{0,200}$`)

// fileSet is a file or a folder that is stored in ConfigMaps and Secrets.
type fileSet struct {
	projected corev1.ProjectedVolumeSource
	options   dockeropts.FileOptions
	checksum  string   // of the files that are not secret
	entries   []string // the files and directories at the top of a folder
	decrypted []string // the paths of the decrypted files in a folder
}

// fileStore puts files into ConfigMaps and Secrets.
type fileStore struct {
	*output
	fileSets map[string]*fileSet // by the name of the first object; nil if it is refused
}

// chunk is the content of one ConfigMap or Secret.
type chunk struct {
	data  map[string][]byte
	paths map[string]string // see dockeropts.MountedFiles
	items []corev1.KeyToPath
	size  int
}

func (set *fileSet) mount(volume string) mount {
	mounted := mount{files: set, subPath: dockeropts.FilesPath}
	mounted.volume.Name, mounted.volume.Projected = volume, &set.projected
	return mounted
}

// once returns the fileSet of a name, and calls store only the first time.
func (s *fileStore) once(name string, store func() *fileSet) *fileSet {
	if _, known := s.fileSets[name]; !known {
		s.fileSets[name] = store()
	}
	return s.fileSets[name]
}

// storeFiles adds the ConfigMaps and Secrets that hold files. It returns nil if there are no files.
func (s *fileStore) storeFiles(key project.Key, name string, labels map[string]string, files ...file) *fileSet {
	if len(files) == 0 {
		return nil
	}
	set := &fileSet{projected: corev1.ProjectedVolumeSource{DefaultMode: ptr.To[int32](plainMode)}}
	var public, secret []*chunk
	for _, f := range files {
		set.list(f)
		switch {
		case f.isLink:
			at := path.Join(dockeropts.FilesPath, f.path)
			set.options.Links = withEntry(set.options.Links, at, string(f.data))
		case f.isSecret:
			secret = set.pack(secret, f)
		default:
			public = set.pack(public, f)
			set.checksum = checksum(append([]byte(set.checksum), f.data...))
		}
	}
	for i, c := range public {
		set.projected.Sources = append(set.projected.Sources, s.addConfigMap(key, s.chunkMeta(name, i, labels, c), c))
	}
	for i, c := range secret {
		set.projected.Sources = append(set.projected.Sources, s.addFileSecret(key, s.chunkMeta(name, i, labels, c), c))
	}
	return set
}

// list adds a file to the set's entries.
func (set *fileSet) list(f file) {
	if top, _, isNested := strings.Cut(f.path, "/"); isNested || !f.isLink {
		set.entries = lists.AppendNew(set.entries, top)
	}
	if f.isDecrypted {
		set.decrypted = append(set.decrypted, f.path)
	}
}

// pack adds a file to the last of the chunks, or to new ones. A large file is split, unless that could cut through a
// placeholder.
func (set *fileSet) pack(chunks []*chunk, f file) []*chunk {
	whole, parts := path.Join(dockeropts.FilesPath, f.path), [][]byte{f.data}
	if len(f.data) > maxChunkBytes && !encrypted.HasPlaceholder(string(f.data)) {
		parts = slices.Collect(slices.Chunk(f.data, maxChunkBytes))
	}
	for i, data := range parts {
		item := corev1.KeyToPath{Key: dataKey(f), Path: whole}
		if len(parts) > 1 {
			item.Key = fmt.Sprintf("%s.%d", composeview.UniqueName(f.display), i+1)
			item.Path = "parts/" + item.Key
			set.options.Joined = withEntry(set.options.Joined, whole, append(set.options.Joined[whole], item.Path))
		}
		if f.isExecutable {
			item.Mode = ptr.To[int32](executableMode)
		}
		n := len(chunks)
		if n == 0 || chunks[n-1].size+len(data) > maxChunkBytes || len(chunks[n-1].items) == maxChunkKeys {
			chunks = append(chunks, &chunk{data: map[string][]byte{}, paths: map[string]string{}})
		}
		c := chunks[len(chunks)-1]
		c.data[item.Key], c.paths[item.Key] = data, f.display
		c.items, c.size = append(c.items, item), c.size+len(data)
	}
	return chunks
}

// dataKey returns the key of a file: its name, if that is valid and unique.
func dataKey(f file) string {
	name := cmp.Or(f.path, path.Base(f.display))
	if plainKey().MatchString(name) {
		return name
	}
	return composeview.UniqueName(name)
}

func (s *fileStore) chunkMeta(name string, index int, labels map[string]string, c *chunk) metav1.ObjectMeta {
	if index > 0 {
		name = fmt.Sprintf("%s.%d", name, index+1)
	}
	meta := s.meta(name)
	maps.Copy(meta.Labels, labels)
	meta.Annotations = map[string]string{dockeropts.ComposeFilesAnnotation: dockeropts.FilesRecord.Encode(c.paths)}
	return meta
}

func (s *fileStore) addConfigMap(key project.Key, meta metav1.ObjectMeta, c *chunk) corev1.VolumeProjection {
	configMap := &corev1.ConfigMap{ObjectMeta: meta}
	configMap.Data, configMap.BinaryData = c.split()
	s.add(configMap, key)
	projection := &corev1.ConfigMapProjection{Items: c.items}
	projection.Name = meta.Name
	return corev1.VolumeProjection{ConfigMap: projection}
}

func (s *fileStore) addFileSecret(key project.Key, meta metav1.ObjectMeta, c *chunk) corev1.VolumeProjection {
	secret := &corev1.Secret{ObjectMeta: meta}
	secret.StringData, secret.Data = c.split()
	s.add(secret, key)
	return secretProjection(meta.Name, c.items)
}

func secretProjection(name string, items []corev1.KeyToPath) corev1.VolumeProjection {
	projection := &corev1.SecretProjection{Items: items}
	projection.Name = name
	return corev1.VolumeProjection{Secret: projection}
}

// split separates the data that a manifest can hold as text from the rest. An encrypted file may be binary.
func (c *chunk) split() (text map[string]string, binary map[string][]byte) {
	isBinary := func(r rune) bool { return !unicode.IsGraphic(r) && r != '\n' && r != '\r' && r != '\t' }
	for key, data := range c.data {
		if utf8.Valid(data) && !bytes.ContainsFunc(data, isBinary) && !encrypted.IsPlaceholder(string(data)) {
			text = withEntry(text, key, string(data))
		} else {
			binary = withEntry(binary, key, data)
		}
	}
	return text, binary
}

func checksum(data []byte) string { return fmt.Sprintf("%.12x", sha256.Sum256(data)) }
