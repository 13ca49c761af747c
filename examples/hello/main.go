// Command hello is the application of the demos: a web server that responds with its Pod's name and its version,
// counts visits in a file, serves a health endpoint, and shuts down gracefully.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// version is set by the linker, so that a rollout from one image to another is visible.
var version = "dev"

func main() {
	address := "127.0.0.1:8080"
	if len(os.Args) > 1 && os.Args[1] == "check" { // for exec probes: the image has no shell
		if _, err := http.Get("http://" + address + "/healthz"); err != nil {
			log.Fatal(err)
		}
		return
	}
	host, _ := os.Hostname()
	http.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	http.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) {
		log.Printf("%s %s from %s", r.Method, r.URL.Path, r.RemoteAddr)
		if page := os.Getenv("HOME_PAGE"); page != "" { // examples/demo
			http.ServeFile(w, r, page)
			return
		}
		fmt.Fprintf(w, "%s from %s, version %s\n", os.Getenv("GREETING"), host, version)
	})
	http.HandleFunc("/visit", countVisit)
	http.Handle("/site/", http.StripPrefix("/site/", http.FileServer(http.Dir("/site")))) // for tests of builds
	server := &http.Server{Addr: ":8080", ReadHeaderTimeout: 5 * time.Second}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	go func() {
		log.Printf("hello %s is listening on %s", version, server.Addr)
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	<-ctx.Done()
	if err := server.Shutdown(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// countVisit appends one byte to a file, and responds with the file's size. The Pod needs a volume at /data.
func countVisit(w http.ResponseWriter, _ *http.Request) {
	file, err := os.OpenFile("/data/visits", os.O_CREATE|os.O_APPEND|os.O_WRONLY|os.O_SYNC, 0o644)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer file.Close()
	_, writeErr := file.WriteString(".")
	size, err := file.Seek(0, io.SeekCurrent)
	if err := errors.Join(writeErr, err); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, "visit number", size)
}
