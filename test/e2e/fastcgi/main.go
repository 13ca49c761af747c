// Command fastcgi stands in for php-fpm in tests. Like that with its default settings, it does not finish its requests
// when it is stopped.
//
// Its pages show $RELEASE. The parameter "delay" is the time before a response, and "stream" its length. The
// release "broken" leaves a file in $CACHE, as a compiled template, and all pages fail while that exists.
package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/fcgi"
	"os"
	"path/filepath"
	"time"
)

func main() {
	listener, err := net.Listen("tcp", ":9000")
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(fcgi.Serve(listener, http.HandlerFunc(serve)))
}

func serve(w http.ResponseWriter, r *http.Request) {
	release, template := os.Getenv("RELEASE"), filepath.Join(os.Getenv("CACHE"), "template")
	if release == "broken" {
		if err := os.WriteFile(template, nil, 0o600); err != nil {
			log.Fatal(err)
		}
	}
	if _, err := os.Stat(template); err == nil && r.Method == http.MethodGet {
		http.Error(w, "broken template", http.StatusInternalServerError)
		return
	}
	delay, _ := time.ParseDuration(r.URL.Query().Get("delay")) // the default of both is 0
	stream, _ := time.ParseDuration(r.URL.Query().Get("stream"))
	time.Sleep(delay)
	for end := time.Now().Add(stream); time.Now().Before(end); time.Sleep(time.Second / 4) {
		fmt.Fprintln(w, "working")
		w.(http.Flusher).Flush()
	}
	fmt.Fprintln(w, "release", release)
}
