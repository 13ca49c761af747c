package buildkit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	control "github.com/moby/buildkit/api/services/control"

	"github.com/mainstay-cluster/mainstay/internal/times"
)

// Record is an entry of the engine's build cache, which all users of the engine share.
type Record struct {
	ID          string
	Parents     []string
	Type        string
	Description string
	Bytes       int64
	InUse       bool
	Created     time.Time
	Used        time.Time // at least Created
}

// Records lists the build cache.
func (c *Client) Records(ctx context.Context) (records []Record, err error) {
	usage, err := c.control.DiskUsage(ctx, &control.DiskUsageRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the build cache: %w", err)
	}
	for _, u := range usage.Record {
		r := Record{
			ID:          u.ID,
			Parents:     u.Parents,
			Type:        u.RecordType,
			Description: u.Description,
			Bytes:       max(0, u.Size),
			InUse:       u.InUse,
			Created:     u.CreatedAt.AsTime(),
		}
		r.Used = times.Later(r.Created, u.LastUsedAt.AsTime())
		//lint:ignore SA1019 Docker Engine 20.10 sends only this field.
		if parent := u.Parent; parent != "" {
			r.Parents = append(r.Parents, parent)
		}
		records = append(records, r)
	}
	return records, nil
}

// Prune removes records, except for those that are in use or that other records are based on.
func (c *Client) Prune(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil // without a filter, BuildKit would remove everything
	}
	request := &control.PruneRequest{All: true}
	for _, id := range ids {
		request.Filter = append(request.Filter, "id=="+id)
	}
	removed, err := c.control.Prune(ctx, request)
	if err != nil {
		return err
	}
	return receiveAll(removed, func(*control.UsageRecord) {})
}

// maxRecords bounds a Cache whose records are nearly empty.
const maxRecords = 2000

// Cache says which records the builds of one Request.Owner have created. Records have no labels, so it claims those
// that appeared while it was building, and only if nobody else was building too.
type Cache struct {
	IDs []string `json:"ids,omitempty"`
	// Periods are the builds whose records have not been claimed yet.
	Periods []Period `json:"periods,omitempty"`
}

// Period is the time of a build. End is zero if the build runs, or if its end was missed.
type Period struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end,omitzero"`
}

func (p Period) contains(t time.Time) bool {
	return !t.Before(p.Start) && (p.End.IsZero() || !t.After(p.End))
}

// Claim returns the Cache with the records of its Periods, and without those that no longer exist.
func (c Cache) Claim(owner string, records []Record) Cache {
	// Every build reads a source, and marks it as used when it ends.
	periods := slices.DeleteFunc(slices.Clone(c.Periods), func(p Period) bool {
		return slices.ContainsFunc(records, func(r Record) bool {
			mayOverlap := (r.InUse || !r.Used.Before(p.Start)) && (p.End.IsZero() || !r.Created.After(p.End))
			return r.isForeignSource(owner) && mayOverlap
		})
	})
	var claimed Cache
	for _, r := range records {
		isNew := slices.ContainsFunc(periods, func(p Period) bool { return p.contains(r.Created) })
		if isNew || r.isSourceOf(owner) || slices.Contains(c.IDs, r.ID) {
			claimed.IDs = append(claimed.IDs, r.ID)
		}
	}
	return claimed
}

// isSource reports whether a record holds files that a client has sent to the engine.
func (r Record) isSource() bool {
	return r.Type == "source.local" || strings.HasPrefix(r.Description, "http url http://buildkit-session/") ||
		strings.HasPrefix(r.Description, "http url http://build-context-")
}

// isForeignSource is false for a local context, which has the same name for everybody. Its Dockerfile tells them apart.
func (r Record) isForeignSource(owner string) bool {
	return r.isSource() && !r.isSourceOf(owner) && r.Description != "local source for "+contextName
}

// IsShared reports whether the cache has builds of somebody other than owner.
func IsShared(owner string, records []Record) bool {
	return slices.ContainsFunc(records, func(r Record) bool { return r.isForeignSource(owner) })
}

func (r Record) isSourceOf(owner string) bool {
	return strings.HasPrefix(r.Description, "http url "+contextURL(owner)) ||
		strings.HasPrefix(r.Description, "local source for "+owner+"-")
}

// Excess returns the IDs of the claimed records that must go, so that at most keep bytes are left.
//
// Pruning must be rare. With containerd's image store, BuildKit 0.25 then forgets all results that are based on a local
// image. So nothing goes below the limit, and beyond it all contexts go, and enough else to leave a quarter free.
func (c Cache) Excess(records []Record, keep int64) (ids []string) {
	own := c.newestFirst(records)
	var total int64
	for _, r := range own {
		total += r.Bytes
	}
	if keep > 0 && total <= keep && len(own) <= maxRecords {
		return nil
	}
	const quarters = 4
	bytesLeft, recordsLeft := keep-keep/quarters, maxRecords-maxRecords/quarters
	for _, r := range own {
		isContext := r.isSource() || strings.HasPrefix(r.Description, "copy /") // that unpacks an archive
		if !isContext {
			bytesLeft, recordsLeft = bytesLeft-r.Bytes, recordsLeft-1
		}
		if isContext || keep == 0 || bytesLeft < 0 || recordsLeft < 0 {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// newestFirst returns copies of the claimed records, the most recently used first, and each before those based on it.
func (c Cache) newestFirst(records []Record) (sorted []*Record) {
	own := map[string]*Record{}
	for _, r := range records {
		if slices.Contains(c.IDs, r.ID) {
			own[r.ID] = &r
		}
	}
	for _, r := range own {
		markParentsUsed(own, r)
		sorted = append(sorted, r)
	}
	slices.SortFunc(sorted, func(a, b *Record) int {
		return cmp.Or(b.Used.Compare(a.Used), a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
	})
	return sorted
}

// markParentsUsed makes what a record is based on as recent as the record, because it cannot go earlier.
func markParentsUsed(records map[string]*Record, r *Record) {
	for _, id := range r.Parents {
		if parent := records[id]; parent != nil && parent.Used.Before(r.Used) {
			parent.Used = r.Used
			markParentsUsed(records, parent)
		}
	}
}
