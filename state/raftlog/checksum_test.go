package raftlog

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// Each golden file is an entry as raft.db contained it at the time. What they mean may never change.
func TestEntryChecksumGoldenFilesStayReadable(t *testing.T) {
	entry := raft.Log{
		Index:      7,
		Term:       3,
		Type:       raft.LogCommand,
		Data:       []byte("an entry of the store"),
		AppendedAt: time.Date(2026, 1, 2, 3, 4, 5, 6000, time.UTC),
	}
	unsealed := entry // from before there were checksums
	unsealed.Index = 8
	unsealed.Type = raft.LogConfiguration
	for name, want := range map[string]raft.Log{"sealed": entry, "unsealed": unsealed} {
		t.Run(name, func(t *testing.T) {
			golden, err := os.ReadFile(filepath.Join("testdata/entry", name))
			if err != nil {
				t.Fatal(err)
			}
			written, got := replaceEntry(t, want, golden)
			if name == "sealed" && !bytes.Equal(written, golden) {
				t.Errorf("the format has changed: keep reading this one and add a golden file: %q", written)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// replaceEntry writes an entry to a new log, replaces its bytes in the database by golden, and reads it again. It
// returns the replaced bytes and the entry that was read.
func replaceEntry(t *testing.T, entry raft.Log, golden []byte) (written []byte, read raft.Log) {
	t.Helper()
	cfg := Config{
		Dir:             filepath.Join(t.TempDir(), "raft"),
		ID:              "s1",
		Log:             slog.New(slog.DiscardHandler),
		ElectionTimeout: defaultElectionTimeout,
	}
	d, err := openDisk(cfg, newFailure())
	if err != nil {
		t.Fatal(err)
	}
	if err := d.StoreLog(&entry); err != nil {
		t.Fatal(err)
	}
	editDatabase(t, d, func(entries *bbolt.Bucket) error {
		key := binary.BigEndian.AppendUint64(nil, entry.Index)
		written = bytes.Clone(entries.Get(key))
		return entries.Put(key, golden)
	})
	if d, err = openDisk(cfg, newFailure()); err != nil {
		t.Fatal(err)
	}
	defer d.close()
	if err := d.GetLog(entry.Index, &read); err != nil {
		t.Fatal(err)
	}
	return written, read
}

// editDatabase closes d and opens its database, so that edit can read and change entries.
func editDatabase(t *testing.T, d *disk, edit func(entries *bbolt.Bucket) error) {
	t.Helper()
	if err := d.close(); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(filepath.Join(d.dir, "raft.db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.Update(func(tx *bbolt.Tx) error { return edit(tx.Bucket([]byte("logs"))) }); err != nil {
		t.Fatal(err)
	}
}

// FuzzChecksum checks that an entry is accepted as it was written, and refused if any one bit of it has changed.
func FuzzChecksum(f *testing.F) {
	f.Add(uint64(7), uint64(3), []byte("an entry"), uint(70))
	f.Fuzz(func(t *testing.T, index, term uint64, data []byte, bit uint) {
		entry := &raft.Log{Index: index, Term: term, Data: data}
		if err := verifyChecksum(index, addChecksum(entry)); err != nil {
			t.Fatal(err)
		}
		header := entryHeader(entry)
		stored := slices.Concat(header, data, addChecksum(entry).Extensions)
		stored[bit/8%uint(len(stored))] ^= 1 << (bit % 8)
		damaged := &raft.Log{
			Index:      binary.LittleEndian.Uint64(stored),
			Term:       binary.LittleEndian.Uint64(stored[8:]),
			Type:       raft.LogType(stored[16]),
			Data:       stored[len(header) : len(header)+len(data)],
			Extensions: stored[len(header)+len(data):],
		}
		if verifyChecksum(index, damaged) == nil {
			t.Errorf("%+v is accepted in place of %+v", damaged, entry)
		}
	})
}
