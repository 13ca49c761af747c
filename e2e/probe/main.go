// Command probe finds even short outages of Services. It requests each URL twenty times a second, always on a new
// connection, and serves the results as JSON. Usage: probe LISTEN URL...
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

const (
	every   = 50 * time.Millisecond
	timeout = 2 * time.Second
	// A little less than timeout, so that the error says whether the DNS lookup or the connection timed out.
	dialTimeout = timeout - 100*time.Millisecond
)

// count holds the results of one URL.
type count struct {
	OK       int       `json:"ok"`
	Failed   int       `json:"failed"`
	Error    string    `json:"error,omitempty"` // of the newest failure
	FailedAt time.Time `json:"failedAt"`        // the time of the newest failure
}

// tally is a count that is safe for concurrent use.
type tally struct {
	mu sync.Mutex
	count
}

func (t *tally) now() count {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count
}

func (t *tally) add(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.OK++
		return
	}
	t.Failed++
	t.Error = err.Error()
	t.FailedAt = time.Now()
}

func main() {
	tallies := map[string]*tally{}
	for _, url := range os.Args[2:] {
		t := &tally{}
		tallies[url] = t
		go ask(url, t)
	}
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		now := map[string]count{}
		for url, t := range tallies {
			now[url] = t.now()
		}
		_ = json.NewEncoder(w).Encode(now) // fails only if the client has gone
	})
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}

// ask sends requests at a fixed rate, without waiting for answers. Otherwise an endpoint that hangs would get fewer
// requests, and so cause fewer failures.
func ask(url string, t *tally) {
	dialer := net.Dialer{Timeout: dialTimeout}
	client := http.Client{
		Timeout:   timeout,
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: dialer.DialContext},
	}
	for range time.Tick(every) {
		go func() { t.add(once(&client, url)) }()
	}
}

func once(client *http.Client, url string) error {
	response, err := client.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s", response.Status)
	}
	return nil
}
