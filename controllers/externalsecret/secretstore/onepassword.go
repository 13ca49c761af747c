package secretstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// connectTimeout limits one request to Connect.
const connectTimeout = 10 * time.Second

// connectID matches the ID of a vault or an item.
var connectID = regexp.MustCompile(`^[\da-z]{26}$`)

var (
	errNoItem = errors.New("none of the store's vaults has such an item")
	// errAbsent is a 404 of Connect. It is not ErrNotFound, because Connect also hides what a token may not read.
	errAbsent = errors.New("the store responded with 404 Not Found")
)

// OnePassword is the Provider for 1Password Connect. It never returns ErrNotFound or an empty result.
type OnePassword struct {
	Client *Client
	Spec   *esapi.OnePasswordProvider
	Token  redact.Secret

	vaults map[string]string       // IDs, by the names in Spec
	items  map[string]*connectItem // by key, so that all properties come from the same version
}

// connectItem is an item or a vault. In a list, it has no fields and no files.
type connectItem struct {
	ID, Title, Category string
	Tags                []string
	Fields              []struct{ Label, Value string }
	Files               []struct{ ID, Name string }

	path string // of the item, below /v1/
}

func (o *OnePassword) get(ctx context.Context, path string) ([]byte, error) {
	resp, err := o.Client.do(ctx, request{
		method:  http.MethodGet,
		url:     strings.TrimRight(o.Spec.ConnectHost, "/") + "/v1/" + path,
		header:  http.Header{"Authorization": {"Bearer " + o.Token.Reveal()}},
		timeout: connectTimeout,
	})
	switch {
	case err != nil:
		return nil, err
	case resp.code == http.StatusUnauthorized:
		return nil, unavailable("the store does not accept the token in connectTokenSecretRef")
	case resp.code == http.StatusNotFound:
		return nil, errAbsent
	}
	return resp.body, resp.err()
}

// list returns the vaults or items with a title, or all if title is "".
func (o *OnePassword) list(ctx context.Context, path, title string) (found []connectItem, err error) {
	if title != "" {
		path += "?filter=" + url.QueryEscape(`title eq "`+title+`"`)
	}
	body, err := o.get(ctx, path)
	if err != nil {
		return nil, err
	}
	return found, decodeJSON(body, &found)
}

// vaultNames returns the store's vaults in the order in which they are searched.
func (o *OnePassword) vaultNames() []string {
	byNumber := func(a, b string) int { return cmp.Compare(o.Spec.Vaults[a], o.Spec.Vaults[b]) }
	return slices.SortedFunc(maps.Keys(o.Spec.Vaults), byNumber)
}

// itemsPath returns the path of a vault's items. A missing vault is an error: the next one may have another item of
// the same title. The error gives the vault's position, because its name may be encrypted in Git.
func (o *OnePassword) itemsPath(ctx context.Context, name string) (string, error) {
	if o.vaults[name] == "" {
		id, err := o.vaultID(ctx, name)
		if errors.Is(err, errAbsent) {
			const text = "vault %d of %d does not exist, has no unique name, or the token may not read it"
			return "", unavailable(text, slices.Index(o.vaultNames(), name)+1, len(o.Spec.Vaults))
		}
		if err != nil {
			return "", err
		}
		if o.vaults == nil {
			o.vaults = map[string]string{}
		}
		o.vaults[name] = id
	}
	return "vaults/" + url.PathEscape(o.vaults[name]) + "/items", nil
}

func (o *OnePassword) vaultID(ctx context.Context, name string) (string, error) {
	if connectID.MatchString(name) {
		_, err := o.get(ctx, "vaults/"+name)
		return name, err
	}
	found, err := o.list(ctx, "vaults", name)
	if err != nil || len(found) != 1 {
		return "", cmp.Or(err, errAbsent)
	}
	return found[0].ID, nil
}

// item returns the item with a title or an ID from the first vault that has one.
func (o *OnePassword) item(ctx context.Context, key string) (*connectItem, error) {
	if item := o.items[key]; item != nil {
		return item, nil
	}
	for _, vault := range o.vaultNames() {
		item, err := o.itemInVault(ctx, vault, key)
		if errors.Is(err, errNoItem) {
			continue
		}
		if o.items == nil {
			o.items = map[string]*connectItem{}
		}
		o.items[key] = item
		return item, err
	}
	return nil, errNoItem
}

func (o *OnePassword) itemInVault(ctx context.Context, vault, key string) (*connectItem, error) {
	path, err := o.itemsPath(ctx, vault)
	if err != nil {
		return nil, err
	}
	if connectID.MatchString(key) {
		if item, err := o.readItem(ctx, path, key); !errors.Is(err, errAbsent) {
			return item, err
		}
	}
	switch found, err := o.list(ctx, path, key); {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, errNoItem
	case len(found) > 1:
		return nil, fmt.Errorf("%d items of a vault have this title: rename them, or use an item's ID", len(found))
	default:
		return o.readItem(ctx, path, found[0].ID)
	}
}

func (o *OnePassword) readItem(ctx context.Context, itemsPath, id string) (*connectItem, error) {
	item := &connectItem{path: itemsPath + "/" + url.PathEscape(id)}
	body, err := o.get(ctx, item.path)
	if err == nil {
		err = decodeJSON(body, item)
	}
	if err != nil {
		return nil, err
	}
	return item, nil
}

// selection says whether a property names a file or a field, and returns its name.
func (item *connectItem) selection(property string) (name string, isFile bool) {
	if name, ok := strings.CutPrefix(property, "field/"); ok {
		return name, false
	}
	name, isFile = strings.CutPrefix(property, "file/")
	return name, isFile || item.Category == "DOCUMENT"
}

// fields returns the values of the fields whose labels match.
func (item *connectItem) fields(matches func(string) bool) (map[string][]byte, error) {
	values := map[string][]byte{}
	for _, field := range item.Fields {
		if !matches(field.Label) {
			continue
		}
		if _, isTaken := values[field.Label]; isTaken {
			return nil, errors.New("several fields of an item have the same label: rename them")
		}
		values[field.Label] = []byte(field.Value)
	}
	return values, nil
}

// files returns the contents of the files whose names match. It does not use the paths that Connect suggests, so that
// a response cannot choose where the token is sent.
func (o *OnePassword) files(
	ctx context.Context, item *connectItem, matches func(string) bool,
) (map[string][]byte, error) {
	values := map[string][]byte{}
	for _, file := range item.Files {
		if _, isTaken := values[file.Name]; isTaken || !matches(file.Name) {
			continue
		}
		content, err := o.get(ctx, item.path+"/files/"+url.PathEscape(file.ID)+"/content")
		if err != nil {
			return nil, err
		}
		values[file.Name] = content
	}
	return values, nil
}

// read returns the file or field of a name, or all files or all fields if name is "".
func (o *OnePassword) read(ctx context.Context, item *connectItem, property string) (map[string][]byte, error) {
	name, isFile := item.selection(property)
	matches := func(other string) bool { return name == "" || other == name }
	if isFile {
		values, err := o.files(ctx, item, matches)
		return requireValues(values, err, "the item has no such file")
	}
	values, err := item.fields(matches)
	return requireValues(values, err, "the item has no such field")
}

// requireValues turns an empty result into an error, so that it neither empties nor deletes a Secret.
func requireValues(values map[string][]byte, err error, ifEmpty string) (map[string][]byte, error) {
	if err == nil && len(values) == 0 {
		return nil, errors.New(ifEmpty)
	}
	return values, err
}

// Value implements Provider. The default property is the field "password", or a document's first file.
func (o *OnePassword) Value(ctx context.Context, ref esapi.RemoteRef) ([]byte, error) {
	item, err := o.item(ctx, ref.Key)
	if err != nil {
		return nil, err
	}
	name, isFile := item.selection(ref.Property)
	prefix, byDefault := "field/", "password"
	if isFile {
		prefix = "file/"
	}
	if isFile && len(item.Files) > 0 {
		byDefault = item.Files[0].Name
	}
	name = cmp.Or(name, byDefault)
	values, err := o.read(ctx, item, prefix+name)
	return values[name], err
}

// Values implements Provider.
func (o *OnePassword) Values(ctx context.Context, ref esapi.RemoteRef) (map[string][]byte, error) {
	item, err := o.item(ctx, ref.Key)
	if err != nil {
		return nil, err
	}
	return o.read(ctx, item, ref.Property)
}

// Find implements Provider. The path is an item's title, and the name is that of a field or a file. The first value of
// a name counts. As in External Secrets Operator, tags are searched only in the first vault, and replace the path.
func (o *OnePassword) Find(ctx context.Context, query *esapi.RemoteFind) (map[string][]byte, error) {
	pattern, err := regexp.Compile(query.Name.Regexp)
	if err != nil {
		return nil, err
	}
	vaults, title := o.vaultNames(), query.Path
	if len(query.Tags) > 0 {
		vaults, title = vaults[:1], ""
	}
	values := map[string][]byte{}
	for _, vault := range vaults {
		path, err := o.itemsPath(ctx, vault)
		if err != nil {
			return nil, err
		}
		listed, err := o.list(ctx, path, title)
		if err != nil {
			return nil, err
		}
		for _, entry := range listed {
			if !entry.hasTags(query.Tags) {
				continue
			}
			found, err := o.filesAndFields(ctx, path, entry.ID, pattern.MatchString)
			if err != nil {
				return nil, err
			}
			maps.Copy(found, values)
			values = found
		}
	}
	return requireValues(values, nil, "no field or file matches")
}

// hasTags compares only the keys, because a tag has no value in 1Password.
func (item *connectItem) hasTags(tags map[string]string) bool {
	for tag := range tags {
		if !slices.Contains(item.Tags, tag) {
			return false
		}
	}
	return true
}

func (o *OnePassword) filesAndFields(
	ctx context.Context, itemsPath, id string, matches func(string) bool,
) (map[string][]byte, error) {
	item, err := o.readItem(ctx, itemsPath, id)
	if err != nil {
		return nil, err
	}
	values, err := item.fields(matches)
	if err != nil {
		return nil, err
	}
	files, err := o.files(ctx, item, matches)
	maps.Copy(values, files)
	return values, err
}
