package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Kind says what a snapshot is for. It is also a tag, so that people can select snapshots by it.
type Kind string

// The values of Kind. A snapshot that somebody else has created has none.
const (
	KindBackup     Kind = "backup"
	KindDump       Kind = "dump"       // counts only once a backup refers to it
	KindWarmUp     Kind = "warm-up"    // shortens the backup for which Pods are stopped
	KindWAL        Kind = "wal"        // a part of PostgreSQL's log, in a repository of its own
	KindRestore    Kind = "restore"    // says which data a commit has given to the claim, and has none itself
	KindUnreadable Kind = "unreadable" // the target has the snapshot's file, but restic cannot read it
	kindTombstone  Kind = "tombstone"  // hides a snapshot that could not be deleted; neither is listed
)

var taggedKinds = []Kind{KindBackup, KindDump, KindWarmUp, KindWAL, KindRestore, kindTombstone}

// Snapshot is a restic snapshot. All fields after Time are stored as tags, whose format must never change.
type Snapshot struct {
	ID   string // at least its first 8 digits
	Time time.Time

	Kind    Kind
	Store   string
	History string
	// Sequence orders the snapshots of a repository. It is Time in nanoseconds, but always above that of all earlier
	// snapshots, whatever the clocks say. Older versions have recorded none.
	Sequence   int64
	Generation int64  // of the volume
	StoreBegan int64  // the Sequence of the repository's last backup before the store's first
	Drills     string // the stores that are known to be drills, separated by spaces
	// RestoredFrom is the history from which History was restored. Since is the LogicalTime of the repository's last
	// snapshot before History began.
	RestoredFrom string
	Since        time.Time
	Consistency  string
	Task         string // the UID of the task that has created it
	Dump         string // the short ID of the snapshot with the dump
	File         string // the name of the only file, in a snapshot of a stream
	Bytes        int64  // the size of the files
	DiskBytes    int64  // the same without holes
	DumpBytes    int64
	LiveReason   string // why no point-in-time copy could be made
	DataLosses   string // those of the volume
	Warning      string // what a restore may not bring back
	Discards     string // the ID of the snapshot that a tombstone hides
	// Root has the attributes of the directory that was backed up. restic stores only those of its entries.
	Root string
	WAL  WAL
	// RestoredBackup and RestoredUntil are the volume's annotations of these names, in a snapshot of KindRestore.
	RestoredBackup, RestoredUntil string
}

// WAL describes the write-ahead log in a snapshot. A backup has only LSN and CRC. Package wal explains the others.
type WAL struct {
	LSN, CRC     int64 // of the last record
	Start        int64 // the LSN of the first byte
	From         int64 // the LSN of the chain's first record
	Chain        int64
	Since, Until int64 // Unix seconds
}

const shortIDLength = 8

// ShortID returns the ID as restic prints it.
func (s Snapshot) ShortID() string { return s.ID[:min(len(s.ID), shortIDLength)] }

// LogicalTime returns the snapshot's place in the order of its repository.
func (s Snapshot) LogicalTime() time.Time {
	if s.Sequence == 0 {
		return s.Time
	}
	return time.Unix(0, s.Sequence)
}

// record is a snapshot as restic lists it.
type record struct {
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
	Tags    []string  `json:"tags"`
	Summary struct {
		Bytes int64 `json:"total_bytes_processed"`
	} `json:"summary"` // since restic 0.17
}

func (s *Snapshot) textTags() map[string]*string {
	return map[string]*string{
		"store":         &s.Store,
		"drills":        &s.Drills,
		"history":       &s.History,
		"restored-from": &s.RestoredFrom,
		"consistency":   &s.Consistency,
		"task":          &s.Task,
		"dump":          &s.Dump,
		"file":          &s.File,
		"root":          &s.Root,
		"live-reason":   &s.LiveReason,
		"data-losses":   &s.DataLosses,
		"warning":       &s.Warning,
		"discards":      &s.Discards,

		"restored-backup": &s.RestoredBackup,
		"restored-until":  &s.RestoredUntil,
	}
}

func (s *Snapshot) numberTags() map[string]*int64 {
	return map[string]*int64{
		"store-began": &s.StoreBegan,
		"sequence":    &s.Sequence,
		"generation":  &s.Generation,
		"bytes":       &s.Bytes,
		"disk-bytes":  &s.DiskBytes,
		"dump-bytes":  &s.DumpBytes,
		"wal-lsn":     &s.WAL.LSN,
		"wal-crc":     &s.WAL.CRC,
		"wal-start":   &s.WAL.Start,
		"wal-from":    &s.WAL.From,
		"wal-chain":   &s.WAL.Chain,
		"wal-since":   &s.WAL.Since,
		"wal-until":   &s.WAL.Until,
	}
}

func (s *Snapshot) tags() []string {
	var tags []string
	for name, value := range s.textTags() {
		if *value != "" {
			tags = append(tags, name+"="+url.PathEscape(*value))
		}
	}
	for name, value := range s.numberTags() {
		if *value > 0 {
			tags = append(tags, fmt.Sprintf("%s=%d", name, *value))
		}
	}
	if !s.Since.IsZero() {
		tags = append(tags, "since="+s.Since.UTC().Format(time.RFC3339Nano))
	}
	slices.Sort(tags)
	return append([]string{string(s.Kind)}, tags...)
}

func (r record) snapshot() Snapshot {
	s := Snapshot{ID: r.ID, Time: r.Time, Bytes: r.Summary.Bytes}
	texts, numbers := s.textTags(), s.numberTags()
	for _, tag := range r.Tags {
		switch name, value, hasValue := strings.Cut(tag, "="); {
		case !hasValue && slices.Contains(taggedKinds, Kind(tag)):
			s.Kind = Kind(tag)
		case texts[name] != nil:
			*texts[name], _ = url.PathUnescape(value)
		case numbers[name] != nil:
			*numbers[name], _ = strconv.ParseInt(value, 10, 64)
		case name == "since":
			s.Since, _ = time.Parse(time.RFC3339, value)
		}
	}
	if s.Store == "" && s.History == "" { // people use such tags too
		s.Kind = ""
	}
	return s
}

// loadSnapshots returns the snapshots with the given IDs, newest first. It starts restic only if one is not cached,
// because each start costs half a second for the key.
func (r *Repo) loadSnapshots(ctx context.Context, ids []string) ([]Snapshot, error) {
	records, missing := findRecords(r.cache.records(), ids)
	if len(missing) > 0 {
		var output bytes.Buffer
		list := command{args: []string{"snapshots", "--json", "--no-lock"}, stdout: &output}
		if err := r.run(ctx, list); err != nil {
			return nil, err
		}
		var listed []record
		if err := json.Unmarshal(output.Bytes(), &listed); err != nil {
			return nil, fmt.Errorf("read the output of restic snapshots: %w", err)
		}
		records, missing = findRecords(listed, ids)
	}
	r.cache.setRecords(records)
	var snapshots []Snapshot
	for _, record := range records {
		snapshots = append(snapshots, record.snapshot())
	}
	for _, id := range missing {
		snapshots = append(snapshots, Snapshot{ID: id, Kind: KindUnreadable})
	}
	slices.SortFunc(snapshots, func(a, b Snapshot) int {
		return cmp.Or(b.LogicalTime().Compare(a.LogicalTime()), a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID))
	})
	if len(records) > 0 {
		r.sequence = snapshots[0].LogicalTime().UnixNano()
	}
	return withoutDiscarded(snapshots), nil
}

// findRecords returns the records with the given IDs, and the IDs that have none. known may have short IDs.
func findRecords(known []record, ids []string) (found []record, missing []string) {
	byID := map[string]record{}
	for _, record := range known {
		byID[record.ID] = record
	}
	for _, id := range ids {
		record, ok := byID[id]
		if !ok {
			record, ok = byID[id[:shortIDLength]]
		}
		record.ID = id
		if ok {
			found = append(found, record)
		} else {
			missing = append(missing, id)
		}
	}
	return found, missing
}

// Describe returns the snapshot as a status shows it.
func (s Snapshot) Describe() *object.BackupSnapshot {
	var position object.WALPosition
	if s.WAL.LSN > 0 {
		position = object.WALPosition{Store: s.Store, LSN: s.WAL.LSN, CRC: s.WAL.CRC}
	}
	return &object.BackupSnapshot{
		ID:          s.ShortID(),
		Time:        metav1.NewTime(s.Time.Truncate(time.Second)),
		Bytes:       s.Bytes,
		Consistency: object.Consistency(s.Consistency),
		Dump:        s.Dump,
		History:     s.History,
		Generation:  s.Generation,
		DiskBytes:   s.DiskBytes,
		DumpBytes:   s.DumpBytes,
		LiveReason:  s.LiveReason,
		Warning:     s.Warning,
		WAL:         position,
	}
}
