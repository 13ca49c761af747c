package fetch

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

const (
	maxIndexBytes = 256 << 20
	// smallIndexBytes is the size up to which an index is parsed as a whole, so that it may use all of YAML.
	smallIndexBytes = 256 << 10
	// maxVersionsBytes limits what is parsed of a large index for one chart: some 20,000 versions.
	maxVersionsBytes = 4 << 20
)

type chartVersion struct {
	Version, Digest string
	URLs            []string
}

// index is the index.yaml of a repository, by chart name. One of its maps is set.
type index struct {
	Entries map[string][]chartVersion
	texts   map[string][]byte // YAML lists of chartVersions, which are parsed on demand
}

// sharedIndex is an index that is read once.
type sharedIndex struct {
	mu    sync.Mutex
	index *index // guarded by mu
}

func (c *Client) index(ctx context.Context, s *session) (*index, error) {
	key := fmt.Sprint(strings.TrimSuffix(s.URL, "/"), s.Input().Secrets)
	stored, _ := c.indexes.LoadOrStore(key, &sharedIndex{})
	shared := stored.(*sharedIndex)

	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.index != nil {
		return shared.index, nil
	}
	body, err := s.get(ctx, s.url.JoinPath("index.yaml"), nil)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	shared.index, err = readIndex(http.MaxBytesReader(nil, body, maxIndexBytes))
	return shared.index, err
}

// errNotIndex makes a commit wait, since hosts under maintenance respond with a web page.
var errNotIndex = errors.New("its index.yaml is not the index of a Helm repository")

// chart fetches a chart from an HTTP repository.
func (c *Client) chart(ctx context.Context, s *session) (remote.Download, error) {
	index, err := c.index(ctx, s)
	if err != nil {
		return remote.Download{}, err
	}
	chosen, err := index.find(s)
	if err != nil {
		return remote.Download{}, err
	}
	address, err := url.Parse(chosen.URLs[0])
	if err != nil {
		return remote.Download{}, errNotIndex
	}
	if !address.IsAbs() {
		address = s.url.JoinPath("/").ResolveReference(address)
		address.RawQuery = s.url.RawQuery
	}
	if address.Scheme == "oci" {
		return c.chartInRegistry(ctx, s, address, chosen.Version)
	}
	if s.PassCredentials {
		s.trusted = append(s.trusted, address)
	}
	data, err := s.download(ctx, address)
	download := remote.NewDownload(chosen.Version, "", data)
	if listed := "sha256:" + strings.TrimPrefix(chosen.Digest, "sha256:"); err == nil &&
		len(listed) == len(download.Digest) && listed != download.Digest {
		err = remote.Errorf(object.CodeDigestMismatch, "%s: the archive differs from the digest in the index", s.Ref)
	}
	return download, err
}

// chartInRegistry fetches a chart for which an index names a registry.
func (c *Client) chartInRegistry(
	ctx context.Context, s *session, address *url.URL, version string,
) (remote.Download, error) {
	name, _, _ := strings.Cut(address.Path, ":")
	request := remote.Request{Ref: remote.Ref{Type: remote.Artifact, URL: "oci://" + address.Host + name}}
	request.Revision, request.MediaType = strings.ReplaceAll(version, "+", "_"), chartLayer
	if s.PassCredentials || address.Host == s.url.Host {
		request.Secrets = s.Secrets
	}
	download, err := c.fetch(ctx, request)
	download.Resolved = version
	return download, err
}

func (x *index) find(s *session) (chartVersion, error) {
	versions := x.Entries[s.Name]
	if text := x.texts[s.Name]; len(text) > maxVersionsBytes || text != nil && yaml.Unmarshal(text, &versions) != nil {
		return chartVersion{}, errNotIndex
	}
	var names []string
	versions = slices.DeleteFunc(slices.Clone(versions), func(v chartVersion) bool { return len(v.URLs) == 0 })
	for _, v := range versions {
		names = append(names, v.Version)
	}
	if len(names) == 0 {
		return chartVersion{}, remote.Errorf(object.CodeUndeclaredReference, "%s: there is no such chart", s.Ref)
	}
	name, err := s.newest(names, s.version())
	if err != nil {
		return chartVersion{}, err
	}
	return versions[slices.Index(names, name)], nil
}

func readIndex(r io.Reader) (*index, error) {
	start, err := io.ReadAll(io.LimitReader(r, smallIndexBytes))
	if err != nil {
		return nil, err
	}
	x, whole := &index{}, io.MultiReader(bytes.NewReader(start), r)
	switch {
	case len(start) < smallIndexBytes:
		if yaml.Unmarshal(start, x) != nil {
			return nil, errNotIndex
		}
	case bytes.HasPrefix(bytes.TrimSpace(start), []byte("{")):
		err = json.NewDecoder(whole).Decode(x)
	default:
		x.texts, err = reduceIndex(whole)
	}
	if err == nil && x.Entries == nil && len(x.texts) == 0 {
		err = errNotIndex
	}
	if err != nil {
		return nil, err
	}
	return x, nil
}

// reduceIndex returns the lines of each chart that a chartVersion needs. It goes by indentation, since a YAML parser
// would need seconds and a gigabyte for the largest public index.
func reduceIndex(r io.Reader) (map[string][]byte, error) {
	texts := map[string][]byte{}
	var inEntries, keep bool
	var chart string
	var chartColumn, itemColumn, keyColumn int
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxVersionsBytes)
	for lines.Scan() {
		line := lines.Bytes()
		text := bytes.TrimLeft(line, " ")
		column, isItem := len(line)-len(text), bytes.HasPrefix(text, []byte("- "))
		switch {
		case len(text) == 0 || text[0] == '#':
		case column == 0:
			inEntries = bytes.HasPrefix(text, []byte("entries:"))
		case !inEntries:
		case !isItem && (chartColumn == 0 || column == chartColumn):
			name, _, _ := strings.Cut(string(text), ":")
			chart, chartColumn = strings.Trim(name, `"'`), column
			itemColumn, keep = 0, false
		case isItem && (itemColumn == 0 || column == itemColumn):
			text = bytes.TrimLeft(text[1:], " ")
			itemColumn, keyColumn = column, len(line)-len(text)
			texts[chart] = append(texts[chart], "-\n"...)
			keep = isNeededKey(text)
			if keep {
				texts[chart] = fmt.Appendf(texts[chart], "%*s%s\n", keyColumn, "", text)
			}
		default:
			if column == keyColumn && !isItem {
				keep = isNeededKey(text)
			}
			if keep {
				texts[chart] = append(append(texts[chart], line...), '\n')
			}
		}
	}
	return texts, lines.Err()
}

func isNeededKey(line []byte) bool {
	key, _, _ := bytes.Cut(line, []byte(":"))
	return string(key) == "version" || string(key) == "digest" || string(key) == "urls"
}
