//go:build integration && linux

package restic

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/test/s3test"
)

var aBackup = Snapshot{Kind: KindBackup, History: "h"}

// startSFTP starts a server, and returns a target on it and the credentials for that.
func startSFTP(t *testing.T) (string, map[string][]byte) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	signer, err := ssh.NewSignerFromKey(key)
	must(t, err)
	config := &ssh.ServerConfig{}
	config.PublicKeyCallback = func(_ ssh.ConnMetadata, got ssh.PublicKey) (*ssh.Permissions, error) {
		if !bytes.Equal(got.Marshal(), signer.PublicKey().Marshal()) {
			return nil, errors.New("unknown key")
		}
		return nil, nil
	}
	config.AddHostKey(signer)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go serveSFTP(conn, config)
		}
	}()
	block, err := ssh.MarshalPrivateKey(key, "")
	must(t, err)
	address := listener.Addr().String()
	return "sftp://me@" + address + "/" + t.TempDir(), map[string][]byte{
		keySSH:        pem.EncodeToMemory(block),
		keyKnownHosts: []byte(knownhosts.Line([]string{address}, signer.PublicKey())),
	}
}

func serveSFTP(conn net.Conn, config *ssh.ServerConfig) {
	defer conn.Close()
	_, channels, requests, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	go ssh.DiscardRequests(requests)
	if first, ok := <-channels; ok {
		channel, requests, _ := first.Accept()
		_ = (<-requests).Reply(true, nil)
		server, _ := sftp.NewServer(channel)
		_ = server.Serve()
		_, _ = channel.SendRequest("exit-status", false, make([]byte, 4))
		_ = channel.Close()
		<-channels // until the client disconnects
	}
}

// roundTrip backs up a stream, and reads it back without the cache.
func roundTrip(t *testing.T, target string, credentials map[string][]byte) {
	repo := openRepo(t, target, credentials)
	_, err := repo.Prepare(t.Context())
	must(t, err)
	saved, err := repo.BackupStream(t.Context(), func(_ context.Context, w io.Writer) error {
		_, err := io.WriteString(w, "content")
		return err
	}, Snapshot{Kind: KindBackup, History: "h", File: "file"})
	must(t, err)
	listed, err := openRepo(t, target, credentials).Snapshots(t.Context())
	must(t, err)
	if len(listed) != 1 || listed[0].ShortID() != saved.ShortID() || !listed[0].Time.Equal(saved.Time) {
		t.Fatalf("listed %+v, saved %+v", listed, saved)
	}
	var content bytes.Buffer
	if err := repo.ReadBack(t.Context(), listed[0], &content); err != nil || content.String() != "content" {
		t.Errorf("read back %q: %v", &content, err)
	}
}

func TestS3RoundTrip(t *testing.T) {
	roundTrip(t, s3test.Start(t, "127.0.0.1:0").Target(), s3test.Credentials())
}

func TestSFTPRoundTrip(t *testing.T) {
	target, credentials := startSFTP(t)
	roundTrip(t, target, credentials)
	_, err := openRepo(t, target+"/missing", credentials).Snapshots(t.Context())
	wantError(t, err, "mount it")
	credentials[keyKnownHosts] = []byte("# no host")
	_, err = openRepo(t, target, credentials).Snapshots(t.Context())
	wantError(t, err, "Host key verification failed")
}

// TestLocalRepository shares one repository, because creating it takes seconds.
func TestLocalRepository(t *testing.T) {
	repo := openRepo(t, t.TempDir(), nil)
	interruptedInit := filepath.Join(repo.location, "keys", someID)
	writeFile(t, interruptedInit, "{}")
	_, err := repo.Prepare(t.Context())
	must(t, err)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *Repo)
	}{
		{"failed stream", testFailedStream},
		{"attributes", testAttributes},
		{"read errors", testReadErrors},
		{"priority", testPriority},
		{"wrong password", testWrongPassword},
		{"locks", testLocks},
		{"damage", testDamage},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, repo) })
	}
}

func countSnapshots(t *testing.T, repo *Repo) int {
	snapshots, err := repo.Snapshots(t.Context())
	must(t, err)
	return len(snapshots)
}

func testFailedStream(t *testing.T, repo *Repo) {
	_, err := repo.BackupStream(t.Context(), func(_ context.Context, w io.Writer) error {
		_, _ = w.Write(make([]byte, 1<<20)) // returns once restic reads
		return errors.New("dump failed")
	}, Snapshot{Kind: KindDump, File: "dump"})
	wantError(t, err, "dump failed")
	if n := countSnapshots(t, repo); n != 0 {
		t.Errorf("%d snapshots are left", n)
	}
}

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, output)
	}
	return string(output)
}

func testAttributes(t *testing.T, repo *Repo) {
	from, to := t.TempDir(), t.TempDir()
	shell(t, from, `mkdir -p sub/empty; echo a >.file; ln .file sub/link; ln -s /nowhere sub/symlink; mkfifo sub/fifo
		truncate -s 8M holes; chown -hR 70:71 .; chmod 4750 .file; chmod 2700 .`)
	for _, name := range []string{".", ".file"} {
		must(t, unix.Setxattr(filepath.Join(from, name), "user.a", []byte("b,c"), 0))
	}
	saved, err := repo.Backup(t.Context(), Directory{Dir: from}, aBackup)
	must(t, err)
	must(t, repo.Restore(t.Context(), saved, to, func(int64, int64) {}))
	const list = `find . -printf '%p %y %U:%G %m %n %l\n' | sort; cksum .file holes`
	if diff := cmp.Diff(shell(t, from, list), shell(t, to, list)); diff != "" {
		t.Error(diff)
	}
	for _, name := range []string{".", ".file"} {
		if n, err := unix.Getxattr(filepath.Join(to, name), "user.a", nil); n != 3 {
			t.Errorf("extended attribute of %s: %v", name, err)
		}
	}
	sparse, err := repo.RestoresHoles(t.Context())
	must(t, err)
	if found, _ := measure(t.Context(), to); sparse && found.onDisk > 1<<20 || saved.Bytes != 8<<20+2 {
		t.Errorf("%d bytes take %d on disk", saved.Bytes, found.onDisk)
	}
	saved.Bytes, saved.DiskBytes = 1<<60, 1<<60
	wantError(t, repo.Restore(t.Context(), saved, t.TempDir(), nil), "request more storage")
}

func testReadErrors(t *testing.T, repo *Repo) {
	dir, before := t.TempDir(), countSnapshots(t, repo)
	// No path may be longer than 4096 bytes, not even for root.
	shell(t, dir, `echo a >file; n=$(printf %0200d 0)
		for i in $(seq 21); do mkdir t; mv $n t 2>&- || :; mv t $n; done`)
	_, err := repo.Backup(t.Context(), Directory{Dir: dir}, aBackup)
	wantError(t, err, "cannot back up")
	if n := countSnapshots(t, repo); n != before {
		t.Errorf("%d snapshots, want %d", n, before)
	}

	// restic reads the first file long after it has listed the last.
	dir = t.TempDir()
	shell(t, dir, `for i in $(seq 100 199); do truncate -s 4M $i; done`)
	watch, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	must(t, err)
	events := os.NewFile(uintptr(watch), "inotify")
	defer events.Close()
	_, err = unix.InotifyAddWatch(watch, dir+"/100", unix.IN_OPEN)
	must(t, err)
	go func() {
		_, _ = events.Read(make([]byte, 1024))
		_ = os.Remove(dir + "/199")
	}()
	_, err = repo.Backup(t.Context(), Directory{Dir: dir}, aBackup)
	must(t, err)
}

func testPriority(t *testing.T, repo *Repo) {
	background := *repo
	background.Background = true
	report := fmt.Sprintf(`pid=$(pgrep -P %d restic); ps -o ni= $pid; ionice -p $pid; cat /proc/$pid/cgroup`,
		os.Getpid())
	err := background.run(t.Context(), command{
		args: []string{"backup", "--stdin"},
		input: func(context.Context, io.Writer) error {
			output, _ := exec.Command("sh", "-c", report).Output()
			return errors.New(string(output))
		},
	})
	wantError(t, err, "19\nidle\n")
	wantError(t, err, backgroundCgroup)
}

func testWrongPassword(t *testing.T, repo *Repo) {
	cfg := repo.cfg
	cfg.Password, cfg.CacheDir = redact.NewSecret("wrong"), ""
	other, err := Open(cfg)
	must(t, err)
	defer other.Close()
	if _, err := other.Snapshots(t.Context()); !errors.Is(err, errWrongPassword) {
		t.Errorf("error = %v", err)
	}
}

// testLocks kills a backup. For a cluster with the same host names, its lock looks like a live one.
func testLocks(t *testing.T, repo *Repo) {
	err := repo.run(t.Context(), command{
		args: []string{"backup", "--stdin"},
		input: func(ctx context.Context, w io.Writer) error {
			_, _ = w.Write(make([]byte, 1<<20))
			locks, _ := filepath.Glob(repo.location + "/locks/*")
			var lock bytes.Buffer
			cat := command{args: []string{"cat", "--no-lock", "lock", filepath.Base(locks[0])}, stdout: &lock}
			err := repo.run(ctx, cat)
			_, rest, _ := strings.Cut(lock.String(), `"pid":`)
			var pid int
			if _, scanErr := fmt.Sscan(strings.ReplaceAll(rest, ",", " "), &pid); err != nil || scanErr != nil {
				return errors.Join(err, scanErr)
			}
			_ = syscall.Kill(pid, syscall.SIGKILL)
			<-ctx.Done()
			return nil
		},
	})
	wantError(t, err, "killed")
	cfg := repo.cfg
	cfg.Store = "other"
	other, err := Open(cfg)
	must(t, err)
	defer other.Close()
	if err := other.Forget(t.Context(), nil); !errors.Is(err, errLocked) || !SkipsPruning(err) {
		t.Errorf("another cluster: error = %v", err)
	}
	must(t, repo.Forget(t.Context(), nil))
}

func testDamage(t *testing.T, repo *Repo) {
	dir := t.TempDir()
	shell(t, dir, "head -c 3M /dev/urandom >file")
	saved, err := repo.Backup(t.Context(), Directory{Dir: dir}, aBackup)
	must(t, err)
	must(t, repo.ReadBack(t.Context(), saved, io.Discard))
	shell(t, repo.location, `printf damage | dd of=$(find data -size +2M) bs=1 seek=2000000 conv=notrunc`)
	for _, err := range []error{
		repo.ReadBack(t.Context(), saved, io.Discard),
		repo.Restore(t.Context(), saved, t.TempDir(), func(int64, int64) {}),
	} {
		wantError(t, err, "ciphertext verification failed")
	}
	shell(t, repo.location, `printf damage | dd of=$(ls snapshots/`+saved.ID+`*) bs=1 seek=20 conv=notrunc`)
	snapshots, err := openRepo(t, repo.cfg.Target, nil).Snapshots(t.Context())
	if err == nil {
		_, err = Select(snapshots, "", Selector{})
	}
	wantError(t, err, saved.ShortID())
}

func TestP15TargetThatDisappearsIsNotRecreated(t *testing.T) {
	target := filepath.Join(t.TempDir(), "target")
	must(t, os.Mkdir(target, 0o700))
	repo := openRepo(t, target, nil)
	_, err := repo.Prepare(t.Context())
	must(t, err)
	_, err = repo.BackupStream(t.Context(), func(_ context.Context, w io.Writer) error {
		_, err := w.Write(make([]byte, 1<<20)) // more than a pipe holds, so restic has opened the repository
		return errors.Join(err, os.Rename(target, target+"-away"))
	}, Snapshot{Kind: KindDump, File: "dump"})
	must(t, err)
	_, err = repo.Snapshots(t.Context())
	wantError(t, err, "mount it")
}

func TestP16BackupWorksAfterARepair(t *testing.T) {
	repo, source := openRepo(t, t.TempDir(), nil), Directory{Dir: t.TempDir()}
	shell(t, source.Dir, "head -c 200000 /dev/urandom > file")
	_, err := repo.Prepare(t.Context())
	must(t, err)
	parent, err := repo.Backup(t.Context(), source, aBackup)
	must(t, err)
	shell(t, repo.location, "find data -type f -size +100k -delete")
	must(t, repo.run(t.Context(), command{args: []string{"rebuild-index"}}))
	source.Parent = parent.ID
	saved, err := repo.Backup(t.Context(), source, aBackup)
	must(t, err)
	must(t, repo.ReadBack(t.Context(), saved, io.Discard))
}
