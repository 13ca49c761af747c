package gitsync_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// keyedRepo is a repository with a cluster key below the directory prod.
type keyedRepo struct {
	repo
	key  *agekey.Key
	text []byte // of the cluster key
}

func newKeyedRepo(t *testing.T) *keyedRepo {
	key, _, err := agekey.Generate()
	must(t, err)
	r := &keyedRepo{repo: newRepo(t), key: key}
	r.write("prod/a.yaml", configMap("a", "1"))
	r.replaceClusterKey()
	return r
}

func (r *keyedRepo) replaceClusterKey() {
	var err error
	r.text, err = clusterkey.Generate(r.key.Recipients())
	must(r.t, err)
	r.write("prod/"+clusterkey.Path, string(r.text))
}

// rekey encrypts the cluster key for a new age key.
func (r *keyedRepo) rekey() {
	file, err := sops.Parse(clusterkey.Path, r.text)
	must(r.t, err)
	plain, err := file.Decrypt(r.key)
	must(r.t, err)
	r.key, _, err = agekey.Generate()
	must(r.t, err)
	r.text, err = plain.Rekey(r.key.Recipients())
	must(r.t, err)
	r.write("prod/"+clusterkey.Path, string(r.text))
}

func (r *keyedRepo) clusterKey() *clusterkey.Key {
	file, err := clusterkey.Read(r.t.Context(), load.Files(map[string][]byte{clusterkey.Path: r.text}, ""))
	must(r.t, err)
	key, problems := file.Open(r.key)
	if key == nil {
		r.t.Fatalf("problems: %v", problems)
	}
	return key
}

func (r *keyedRepo) config(key *agekey.Key) gitsync.Config {
	return gitsync.Config{Repo: r.dir, Path: "prod", Loader: &load.Loader{Server: &load.Server{Key: key}}}
}

// build starts a cluster with an empty store.
func (r *keyedRepo) build(level int, key *agekey.Key) *cluster {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	kube.Default(cluster)
	cluster.Status.Level = level
	return follow(r.t, statetest.New(r.t, cluster), r.config(key))
}

func TestClusterKeySurvivesRebuildAndRekey(t *testing.T) {
	t.Parallel()
	r := newKeyedRepo(t)
	first, original := r.commit("first"), r.clusterKey()
	c := r.build(object.Level, r.key)
	expect := func(when string, c *cluster, commit string) {
		if got := status(c.awaitActive(commit)).ClusterKey; got != original.Fingerprint() {
			t.Errorf("%s: fingerprint %q, want %v", when, got, original)
		}
		c.stop()
	}
	expect("at first", c, first)
	expect("after a rebuild", r.build(object.Level, r.key), first)

	r.rekey()
	second := r.commit("rekey")
	expect("after a rekey", follow(t, c.store, r.config(r.key)), second)
	expect("after a rekey and a rebuild", r.build(object.Level, r.key), second)
	if !bytes.Equal(r.clusterKey().Derive("backup", "shop", "data"), original.Derive("backup", "shop", "data")) {
		t.Error("the rekey has changed a derived value")
	}
}

func TestClusterKeyRejectsCommitUntilServerHasKey(t *testing.T) {
	t.Parallel()
	r := newKeyedRepo(t)
	head := r.commit("first")
	c := r.build(object.Level, nil)
	p := c.awaitRejected(head).Status.Problems[0]
	if p.Code != object.CodeMissingKey || !strings.Contains(p.Message, r.key.Recipients()[0]) {
		t.Errorf("problem %+v", p)
	}
	if snap := c.store.View(); value(snap, "a") != "" || status(snap).ClusterKey != "" {
		t.Errorf("the commit had an effect: %+v", status(snap))
	}
	c.stop()
	follow(t, c.store, r.config(r.key)).awaitActive(head)
}

func TestP16ClusterKeyChangesOnlyWithConfirmation(t *testing.T) {
	t.Parallel()
	r := newKeyedRepo(t)
	first := r.commit("first")
	c := r.build(object.Level, r.key)
	known := status(c.awaitActive(first)).ClusterKey
	for _, change := range []func(){r.replaceClusterKey, func() { r.remove("prod/.mainstay") }} {
		change()
		line := "Replace-Cluster-Key: " + known
		if p := c.awaitRejected(r.commit("by mistake")).Status.Problems[0]; !strings.Contains(p.Message, line) {
			t.Fatalf("problem %+v, want %q", p, line)
		}
		if got := status(c.store.View()).ClusterKey; got != known {
			t.Fatalf("a rejected commit has changed the fingerprint to %q", got)
		}
		c.awaitActive(r.commit("on purpose\n\n" + line))
		known = status(c.awaitActive(r.commit("later commits need no confirmation"))).ClusterKey
	}
	if known != "" {
		t.Errorf("fingerprint %q of a removed key", known)
	}
}

func TestClusterKeyIsNotRecordedWhileOlderServersRun(t *testing.T) {
	t.Parallel()
	r := newKeyedRepo(t)
	head := r.commit("first")
	if got := status(r.build(object.SecretsLevel-1, r.key).awaitActive(head)).ClusterKey; got != "" {
		t.Errorf("fingerprint %q", got)
	}
}

func TestNewLeaderHasClusterKeyWhileGitHostIsDown(t *testing.T) {
	t.Parallel()
	r := newKeyedRepo(t)
	first := r.commit("first")
	bare, _ := newBareAndClone(t)
	r.git("push", "-q", bare.dir, "HEAD:refs/heads/main")
	host := serveHTTP(t, bare)
	config := remoteConfig(t, host.url(bare, ""))
	config.Path, config.Loader = "prod", r.config(r.key).Loader
	c := r.build(object.Level, r.key)
	c.stop()
	c = follow(t, c.store, config)
	c.await("the remote's commit is active", func(r state.Reader) bool {
		return status(r).Head == first && strings.HasPrefix(status(r).Repo, "http") && status(r).ClusterKey != ""
	})
	c.stop()

	host.set("", func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	})
	config.ClusterKeys = &clusterkey.Ring{}
	follow(t, c.store, config).awaitError("503")
	if config.ClusterKeys.Get(r.clusterKey().Fingerprint()) == nil {
		t.Error("the leader lacks the cluster key")
	}
}
