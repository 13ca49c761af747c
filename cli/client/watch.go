package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// RewatchDelay is the pause before a watch is resumed. It prevents a tight loop if the server closes every watch
// immediately.
const RewatchDelay = 500 * time.Millisecond

// ErrRelist means that a watch's resource version has expired. The caller must list the objects again.
var ErrRelist = errors.New("the server no longer has this version")

// watchHandler handles one change of a watch: its type, such as ADDED, and the object as JSON.
type watchHandler func(changeType string, raw []byte) error

// WatchFrom passes each change after version to handle until ctx is done or handle fails. If the server closes the
// connection, WatchFrom resumes the watch. It returns ErrRelist if the resource version has expired.
func (c *Client) WatchFrom(ctx context.Context, r Request, version string, handle watchHandler) error {
	for {
		next, err := c.watchOnce(ctx, r, version, handle)
		if err != nil {
			return err
		}
		version = next
		if !backoff.Sleep(ctx, RewatchDelay) {
			return context.Cause(ctx)
		}
	}
}

// watchOnce makes one watch request. When the server closes the connection, watchOnce returns the version to resume
// from.
func (c *Client) watchOnce(ctx context.Context, r Request, version string, handle watchHandler) (string, error) {
	q := url.Values{}
	maps.Copy(q, r.Query)
	q.Set("watch", "true")
	q.Set("allowWatchBookmarks", "true")
	q.Set("resourceVersion", version)
	r.Query = q
	body, err := c.Stream(ctx, r)
	if IsGone(err) {
		return "", ErrRelist
	}
	if err != nil {
		return "", err
	}
	defer body.Close()
	events := json.NewDecoder(body)
	for {
		var event metav1.WatchEvent
		err := events.Decode(&event)
		switch {
		case ctx.Err() != nil:
			return "", context.Cause(ctx)
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return version, nil
		case err != nil:
			return "", c.TransportError(ctx, err)
		}
		if version, err = handleChange(event.Type, event.Object.Raw, version, handle); err != nil {
			return "", err
		}
	}
}

// handleChange passes a change to handle and returns the change's resource version, or version if the change has none.
// Bookmarks are not passed to handle.
func handleChange(changeType string, raw []byte, version string, handle watchHandler) (string, error) {
	if changeType == string(watch.Error) {
		var status metav1.Status
		if err := json.Unmarshal(raw, &status); err != nil {
			return "", fmt.Errorf("decode a watch error: %w", err)
		}
		if status.Code == http.StatusGone {
			return "", ErrRelist
		}
		return "", fmt.Errorf("the server closed the watch: %s", status.Message)
	}
	var meta metav1.PartialObjectMetadata
	if err := json.Unmarshal(raw, &meta); err != nil {
		return "", fmt.Errorf("read a watched object: %w", err)
	}
	version = cmp.Or(meta.ResourceVersion, version)
	if changeType == string(watch.Bookmark) {
		return version, nil
	}
	return version, handle(changeType, raw)
}

// WatchEvent says that an object exists, has changed or was deleted.
type WatchEvent struct {
	Object  object.Object
	Deleted bool
	Synced  bool // marks the end of the initial list; object is nil
}

// ListAndWatch sends every object of a kind, then an event with synced set, then every further change until ctx is
// done.
func (c *Client) ListAndWatch(ctx context.Context, k object.Kind, changes chan<- WatchEvent) error {
	send := func(event WatchEvent) error {
		select {
		case changes <- event:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	for {
		var response RawList
		if err := c.Get(ctx, Request{Path: Path(k, "", "")}, &response); err != nil {
			return err
		}
		handle := func(changeType string, raw []byte) error {
			obj := k.New()
			if err := json.Unmarshal(raw, obj); err != nil {
				return fmt.Errorf("read a %s: %w", k.Kind, err)
			}
			return send(WatchEvent{Object: obj, Deleted: changeType == string(watch.Deleted)})
		}
		for _, raw := range response.Items {
			if err := handle(string(watch.Added), raw); err != nil {
				return err
			}
		}
		if err := send(WatchEvent{Synced: true}); err != nil {
			return err
		}
		err := c.WatchFrom(ctx, Request{Path: Path(k, "", "")}, response.ResourceVersion, handle)
		if !errors.Is(err, ErrRelist) {
			return err
		}
	}
}
