package load_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// manyFiles returns n files in 100 directories.
func manyFiles(n int, text func(i int) string) map[string]string {
	files := make(map[string]string, n)
	for i := range n {
		files[fmt.Sprintf("apps/%03d/app-%d.yaml", i%100, i)] = text(i)
	}
	return files
}

func BenchmarkLoad(b *testing.B) {
	oneObject := func(i int) string { return loadtest.Numbered(loadtest.DeploymentYAML, i) }
	for name, tc := range map[string]struct {
		files   map[string]string
		objects int
	}{
		"2000 files of a Deployment":        {manyFiles(2000, oneObject), 2000},
		"1000 files of four objects (4000)": {manyFiles(1000, loadtest.FourObjects), 4000},
	} {
		r := loadtest.NewRepo(b)
		first := r.Commit(r.Files(tc.files))
		b.Run(name+"/cold", func(b *testing.B) {
			for b.Loop() {
				loadtest.LoadCommit(b, new(load.Loader), r, first, tc.objects)
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*tc.objects), "µs/object")
		})
		b.Run(name+"/one file changed", func(b *testing.B) {
			var l load.Loader
			loadtest.LoadCommit(b, &l, r, first, tc.objects)
			n := 0
			for b.Loop() {
				b.StopTimer()
				n++
				tc.files["apps/000/app-0.yaml"] += fmt.Sprintf("# %d\n", n)
				next := r.Commit(r.Files(tc.files))
				b.StartTimer()
				loadtest.LoadCommit(b, &l, r, next, tc.objects)
			}
		})
	}
}

// BenchmarkMemory measures how much memory a Loader keeps for a tree.
func BenchmarkMemory(b *testing.B) {
	r := loadtest.NewRepo(b)
	commit := r.Commit(r.Files(manyFiles(1000, loadtest.FourObjects)))
	for b.Loop() {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		var l load.Loader
		loadtest.LoadCommit(b, &l, r, commit, 4000)
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/(1<<20), "MB-kept")
		runtime.KeepAlive(&l)
	}
}

// BenchmarkEncryptedSecrets shows what encryption adds to a load: compare "encrypted" with "plain".
func BenchmarkEncryptedSecrets(b *testing.B) {
	const secrets = 1000
	key := loadtest.NewKey(b)
	plain := func(i int) string {
		return strings.Replace(dbSecret, "db", fmt.Sprint("db", i), 1) + "  user: app\n  host: db.example.com\n"
	}
	encrypted := func(i int) string { return loadtest.Encrypt(b, key, "a.yaml", loadtest.SecretValues, plain(i)) }
	for name, text := range map[string]func(int) string{"plain": plain, "encrypted": encrypted} {
		r := loadtest.NewRepo(b)
		tree, err := load.Git(r.Store, r.Commit(r.Files(manyFiles(secrets, text))), "")
		if err != nil {
			b.Fatal(err)
		}
		run := func(b *testing.B, l *load.Loader) {
			if got := resultOf(b)(l.LoadDecrypted(b.Context(), tree)); len(got.Objects) != secrets {
				b.Fatalf("%d objects: %v", len(got.Objects), got.problems)
			}
		}
		measure := func(b *testing.B, loader func() *load.Loader) {
			before := loadtest.CPUTime(b)
			for b.Loop() {
				run(b, loader())
			}
			b.ReportMetric(float64((loadtest.CPUTime(b)-before).Microseconds())/1000/float64(b.N), "CPU-ms/op")
		}
		b.Run(name+"/cold", func(b *testing.B) { measure(b, func() *load.Loader { return serverLoader(key) }) })
		b.Run(name+"/unchanged", func(b *testing.B) {
			l := serverLoader(key)
			run(b, l)
			measure(b, func() *load.Loader { return l })
		})
	}
}
