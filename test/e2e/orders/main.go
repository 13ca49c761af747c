// Command orders is a web application that keeps its data in SQLite. POST stores the order in the request's body, and
// GET returns the release. Like any program with a database file, it must not run twice.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// database is a sqlite3 process that holds the file's lock.
type database struct {
	mu      sync.Mutex
	queries io.WriteCloser
	rows    *bufio.Reader
	process *exec.Cmd
}

func open(file string) *database {
	process := exec.Command("sqlite3", "-batch", "-bail", file)
	process.Stderr = os.Stderr
	queries, err := process.StdinPipe()
	must(err)
	rows, err := process.StdoutPipe()
	must(err)
	must(process.Start())
	db := &database{queries: queries, rows: bufio.NewReader(rows), process: process}
	db.row("pragma locking_mode = exclusive")
	db.row("pragma synchronous = off; create table if not exists orders (id); begin exclusive; commit; select 1")
	return db
}

// row runs statements that print one row.
func (db *database) row(statements string) string {
	db.mu.Lock()
	defer db.mu.Unlock()
	_, err := fmt.Fprintln(db.queries, statements+";")
	must(err)
	row, err := db.rows.ReadString('\n')
	must(err)
	return row
}

func (db *database) close() {
	must(db.queries.Close())
	must(db.process.Wait())
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func routes(db *database) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		db.row("select max(rowid) from orders")
		fmt.Fprintln(w, "release", os.Getenv("RELEASE"))
	})
	mux.HandleFunc("POST /{$}", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a partial body is no number, or a wrong one
		id, err := strconv.Atoi(string(body))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		fmt.Fprint(w, db.row(fmt.Sprintf("insert into orders values (%d) returning id", id)))
	})
	mux.HandleFunc("GET /orders", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, db.row("select group_concat(id, ' ') from orders"))
	})
	return mux
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	delay, _ := time.ParseDuration(os.Getenv("START_DELAY")) // none by default
	time.Sleep(delay)
	db := open("/tmp/orders.db")
	server := &http.Server{Addr: ":8080", Handler: routes(db), ReadHeaderTimeout: time.Minute}
	go func() { log.Println(server.ListenAndServe()) }()
	fmt.Println("release", os.Getenv("RELEASE"), "has started")
	<-ctx.Done()
	must(server.Shutdown(context.WithoutCancel(ctx)))
	db.close()
}
