package secretstore

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
)

const (
	// pageSize is how many names OpenBao returns at a time. Vault has no paging, and returns all names.
	pageSize = 100
	// maxListed limits the secrets and directories below the path of a query, and maxPath the length of their paths.
	maxListed = 10_000
	maxPath   = 1024
)

// Find implements Provider. It searches all directories below the query's path.
func (v *Vault) Find(ctx context.Context, query *esapi.RemoteFind) (map[string][]byte, error) {
	pattern, err := regexp.Compile(query.Name.Regexp)
	switch {
	case err != nil:
		return nil, errors.New("name.regexp is invalid")
	case v.mount() == "":
		return nil, errors.New("find requires the store's path to be set")
	case len(query.Tags) > 0 && !v.isVersioned():
		return nil, errors.New("KV version 1 has no tags")
	}
	paths, err := v.walk(ctx, strings.TrimPrefix(strings.Trim(query.Path, "/")+"/", "/"))
	if err != nil {
		return nil, err
	}
	found := map[string][]byte{}
	for _, path := range paths {
		if !pattern.MatchString(path) {
			continue
		}
		secret, err := v.readIfTagged(ctx, path, query.Tags)
		if err == nil {
			found[path] = bytesOf(secret)
		} else if !errors.Is(err, ErrNotFound) { // a list still names deleted secrets
			return nil, err
		}
	}
	if len(found) == 0 {
		return nil, v.confirmAbsent(ctx, v.mount())
	}
	return found, nil
}

// readIfTagged returns ErrNotFound unless the secret's custom metadata has all of the tags.
func (v *Vault) readIfTagged(ctx context.Context, path string, tags map[string]string) (map[string]any, error) {
	var metadata struct {
		Custom map[string]string `json:"custom_metadata"`
	}
	if len(tags) > 0 {
		if err := v.get(ctx, v.apiPath(v.mount(), "metadata", path), nil, &metadata); err != nil {
			return nil, err
		}
	}
	for name, want := range tags {
		if got, ok := metadata.Custom[name]; !ok || got != want {
			return nil, ErrNotFound
		}
	}
	return v.readSecret(ctx, v.mount(), path, "")
}

// walk returns the paths of all secrets below a directory, which is "" or ends with a slash.
func (v *Vault) walk(ctx context.Context, root string) (secrets []string, err error) {
	directories := []string{root}
	for i := 0; i < len(directories); i++ {
		names, err := v.list(ctx, directories[i])
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			path := directories[i] + name
			if len(secrets)+len(directories) > maxListed || len(path) > maxPath {
				return nil, fmt.Errorf("more than %d names, or too long ones, are listed: narrow the path", maxListed)
			}
			if strings.HasSuffix(name, "/") {
				directories = append(directories, path)
			} else {
				secrets = append(secrets, path)
			}
		}
	}
	return secrets, nil
}

// list returns the names in one directory. A short page may not be the last one, because OpenBao can filter a page by
// policy. So list continues until a page has nothing new.
func (v *Vault) list(ctx context.Context, directory string) (names []string, err error) {
	seen := map[string]bool{}
	query := url.Values{"list": {"true"}, "limit": {strconv.Itoa(pageSize)}}
	for {
		var page struct{ Keys []string }
		err := v.get(ctx, v.apiPath(v.mount(), "metadata", directory), query, &page)
		switch {
		case errors.Is(err, ErrNotFound):
			return names, nil
		case err != nil:
			return nil, err
		case page.Keys == nil:
			return nil, errNotJSON
		}
		before := len(names)
		for _, name := range page.Keys {
			if !seen[name] {
				seen[name] = true
				names = append(names, name)
			}
		}
		if len(names) == before || len(page.Keys) > pageSize || len(names) > maxListed {
			return names, nil
		}
		query.Set("after", names[len(names)-1])
	}
}
