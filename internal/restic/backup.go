package restic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Directory is a directory to back up.
type Directory struct {
	Dir string
	// Parent is the ID of an earlier snapshot of the same data, or "". Files that have not changed since are not read.
	Parent string
	// Progress gets numbers of bytes. It may be nil.
	Progress func(done, total int64)
	// Check is called after the files were read. If it fails, there is no snapshot. It may be nil.
	Check func() error
	// CopiedAt is when Dir was made, if it is a point-in-time copy. It becomes the snapshot's time.
	CopiedAt time.Time
}

// Backup stores the entries of a directory at the top of a new snapshot, so that its path does not matter. It returns
// snapshot with its ID, Time, Store, sizes and Root set.
//
// A file that vanishes meanwhile is skipped. If any other cannot be read, there is no snapshot.
func (r *Repo) Backup(ctx context.Context, source Directory, snapshot Snapshot) (Snapshot, error) {
	saved, err := r.backupFiles(ctx, source, snapshot)
	if errors.Is(err, errUnreadableFile) && source.Parent != "" {
		// restic reports the same error for a file whose data in the parent is lost, as it is after a repair.
		source.Parent = ""
		return r.backupFiles(ctx, source, snapshot)
	}
	return saved, err
}

var errUnreadableFile = errors.New("cannot back up")

func (r *Repo) backupFiles(ctx context.Context, source Directory, snapshot Snapshot) (Snapshot, error) {
	if err := r.discard(ctx, r.cache.unfinished()); err != nil {
		return Snapshot{}, err
	}
	found, err := measure(ctx, source.Dir)
	if err != nil {
		return Snapshot{}, err
	}
	snapshot.Bytes, snapshot.DiskBytes = found.size, found.onDisk
	snapshot.Warning, err = r.warningAbout(ctx, found)
	if err != nil {
		return Snapshot{}, err
	}
	if snapshot.Root, err = readRoot(source.Dir); err != nil {
		return Snapshot{}, err
	}
	if isEmptyDir(source.Dir) {
		source.Dir, err = os.MkdirTemp("", "mainstay-empty-")
		if err != nil {
			return Snapshot{}, err
		}
		defer os.RemoveAll(source.Dir)
		if err := os.Mkdir(filepath.Join(source.Dir, placeholder), 0o700); err != nil {
			return Snapshot{}, err
		}
	}
	snapshot = r.stamp(snapshot)
	if !source.CopiedAt.IsZero() {
		snapshot.Time = snapshot.Time.Add(-time.Since(source.CopiedAt))
	}
	return r.saveOrDiscard(ctx, source, snapshot)
}

// saveOrDiscard runs restic, which saves a snapshot before anybody knows whether it is complete.
func (r *Repo) saveOrDiscard(ctx context.Context, source Directory, snapshot Snapshot) (Snapshot, error) {
	args := []string{".", "--force"}
	if source.Parent != "" {
		args = []string{".", "--parent=" + source.Parent}
	}
	r.cache.setUnfinished(snapshot.attempt())
	skipped := skippedFiles{dir: source.Dir, start: time.Now()}
	saved, err := r.backup(ctx, command{args: args, dir: source.Dir, onError: skipped.add}, snapshot, source.Progress)
	if errors.Is(err, errIncomplete) && skipped.vanished > 0 {
		err = nil
	}
	err = cmp.Or(skipped.unreadable, err)
	if err == nil && source.Check != nil {
		err = source.Check()
	}
	if err == nil {
		return saved, r.cache.clearUnfinished()
	}
	if saved.ID == "" && skipped.unreadable == nil { // the target may hang, so the next Prepare looks for a snapshot
		return Snapshot{}, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer cancel()
	if discardErr := r.discard(ctx, snapshot.attempt()); discardErr != nil {
		err = fmt.Errorf("%w; %w", err, discardErr)
	}
	return Snapshot{}, err
}

// inventory describes the files below a directory.
type inventory struct {
	size, onDisk int64 // with and without holes
	binaryLinks  int   // the symbolic links whose target is not UTF-8
}

// binaryLinksSince is a minor version of restic 0.x that keeps link targets that are not UTF-8.
const binaryLinksSince = 17

// warningAbout returns the Snapshot.Warning for a backup of some files. It names none, since users who may not read
// the volume see it.
func (r *Repo) warningAbout(ctx context.Context, found inventory) (string, error) {
	if found.binaryLinks == 0 {
		return "", nil
	}
	if keepsThem, err := r.isAtLeast(ctx, binaryLinksSince); keepsThem || err != nil {
		return "", err
	}
	const text = "link targets that are not UTF-8 may be garbled (%d found): install restic 0.%d or later"
	return fmt.Sprintf(text, found.binaryLinks, binaryLinksSince), nil
}

// placeholder is the only entry in the snapshot of an empty directory, since restic refuses to save one without any.
// It is itself an empty directory, which Restore removes.
const placeholder = ".mainstay-empty"

// isEmptyDir reports whether a directory has no entries but sockets, which restic skips.
func isEmptyDir(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Type() != fs.ModeSocket })
}

// skippedFiles collects the files that restic could not back up.
type skippedFiles struct {
	dir   string
	start time.Time

	vanished   int
	unreadable error // about the first file that has not vanished
}

// add takes a line of restic's error output, and returns unreadable.
func (s *skippedFiles) add(line []byte) error {
	if m := parseMessage(line); m.Type == "error" && m.During != "scan" && s.unreadable == nil {
		s.unreadable = fileError(m, s.dir, s.start)
		if s.unreadable == nil {
			s.vanished++
		}
	}
	return s.unreadable
}

// vanished matches the errors about a file that was deleted or replaced after restic had seen its name.
var vanished = regexp.MustCompile(`no such file or directory$|changed type`)

// fileError returns the error that restic has reported about a file, or nil if the file has only vanished.
func fileError(m message, dir string, start time.Time) error {
	var details struct {
		Message string        // since restic 0.17
		Err     syscall.Errno // before, for some errors
	}
	_ = json.Unmarshal(m.Error, &details)
	path := m.Item
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	if details.Err != 0 {
		details.Message = details.Err.Error()
	}
	if vanished.MatchString(details.Message) || details.Message == "" && replacedSince(path, start) {
		return nil
	}
	name, reason := strings.TrimPrefix(m.Item, dir+"/"), cmp.Or(details.Message, "it cannot be read")
	return fmt.Errorf("%w %s: %s", errUnreadableFile, shorten(name), shorten(reason))
}

// BackupStream stores what write writes as the only file of a new snapshot. It returns snapshot with its ID, Time and
// Store set. snapshot.File must be set. If write fails, there is no snapshot. write may be called a second time, and
// must then start over.
func (r *Repo) BackupStream(
	ctx context.Context, write func(context.Context, io.Writer) error, snapshot Snapshot,
) (Snapshot, error) {
	args := []string{"--stdin", "--stdin-filename=" + snapshot.File, "--force"} // a parent would save nothing
	return r.backup(ctx, command{args: args, input: write}, r.stamp(snapshot), nil)
}

func (r *Repo) now() time.Time {
	if r.cfg.Simulator != nil {
		return r.cfg.Simulator.Now()
	}
	return time.Now()
}

// stamp returns a snapshot as the next one of the repository.
func (r *Repo) stamp(s Snapshot) Snapshot {
	s.Time, s.Store = r.now().UTC(), r.cfg.Store
	r.sequence = max(r.sequence+1, s.Time.UnixNano())
	s.Sequence = r.sequence
	return s
}

// backup runs restic backup with the arguments of c. The result has an ID if restic has saved it, even with an error.
func (r *Repo) backup(ctx context.Context, c command, s Snapshot, progress func(done, total int64)) (Snapshot, error) {
	saved := record{Time: s.Time, Tags: s.tags()}
	c.args = append([]string{"backup", "--json", "--host=" + cmp.Or(s.History, "mainstay"),
		"--time=" + s.Time.Format("2006-01-02 15:04:05.000000000")}, c.args...)
	for _, tag := range saved.Tags {
		c.args = append(c.args, "--tag="+tag)
	}
	c.stdout = &lineWriter{line: func(line []byte) {
		switch m := parseMessage(line); {
		case m.Type == "status" && progress != nil:
			progress(min(m.Done, s.Bytes), s.Bytes)
		case m.Type == "summary":
			saved.ID, saved.Summary.Bytes = m.SnapshotID, m.Processed
		}
	}}
	err := r.runUnlocking(ctx, c)
	if saved.ID == "" && (err == nil || errors.Is(err, errIncomplete)) {
		err = errors.New("restic backup has not named its snapshot")
	}
	if saved.ID == "" {
		return Snapshot{}, err
	}
	r.cache.setRecords(append(r.cache.records(), saved))
	return saved.snapshot(), err
}
