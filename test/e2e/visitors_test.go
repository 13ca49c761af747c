//go:build integration

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

const blogURL = "http://blog.test/"

// buildOrdersImage builds orders:1 from the program in ./orders.
func (c *cluster) buildOrdersImage(t testing.TB) {
	program, err := os.ReadFile(binary(t, "github.com/mainstay-cluster/mainstay/test/e2e/orders"))
	check(t, err)
	c.host.SQLiteImage(t, "sqlite:1")
	c.buildImage(t, "orders:1", map[string]string{
		"Dockerfile": "FROM sqlite:1\nCOPY orders /bin/\nCMD [\"orders\"]\n",
		"orders":     string(program),
	})
}

// visitors send GET and POST requests to the program in ./orders at a fixed rate, however long the responses take.
type visitors struct {
	client    *http.Client
	stop      func() // waits for the last responses
	orderURL  string
	orderForm string // comes before the number of an order

	mu       sync.Mutex
	sent     int
	timedOut int // see errHeldTooLong
	failures []string
	orders   []string // those that were acknowledged
	longest  time.Duration
}

// startVisitors waits until an address serves blogURL, and then sends a request at every interval.
func startVisitors(t testing.TB, address string, interval time.Duration) *visitors {
	return startCustomers(t, address, interval, blogURL, "")
}

// startCustomers is like startVisitors for a program that takes its orders elsewhere.
func startCustomers(t testing.TB, address string, interval time.Duration, orderURL, orderForm string) *visitors {
	client := clientOf(address, false) // so Go's client retries nothing
	v := &visitors{client: client, orderURL: orderURL, orderForm: orderForm}
	eventually(t, address+" serves", func() error { return requestOnce(v.client, http.MethodGet, blogURL) })
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var all sync.WaitGroup
	all.Go(func() {
		ticks := time.Tick(interval)
		for id := 0; ctx.Err() == nil; id++ {
			all.Go(func() { v.visit(id) })
			<-ticks
		}
	})
	v.stop = func() { cancel(); all.Wait() }
	t.Cleanup(v.stop)
	return v
}

func (v *visitors) visit(id int) {
	method, url := http.MethodGet, blogURL
	var order string
	if id%2 == 1 {
		method, url = http.MethodPost, v.orderURL
		order = v.orderForm + strconv.Itoa(id)
	}
	began := time.Now()
	page, err := v.send(method, url, order)
	if err == nil {
		err = v.fetchAssets(page)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.sent++
	v.longest = max(v.longest, time.Since(began))
	switch {
	case errors.Is(err, errHeldTooLong), err != nil && time.Since(began) >= heldTooLong:
		v.timedOut++
	case err != nil:
		v.failures = append(v.failures, began.Format(time.TimeOnly+".000 ")+method+": "+err.Error())
	case order != "":
		v.orders = append(v.orders, order)
	}
}

var assetLink = regexp.MustCompile(`(?:href|src)="/([^"]+)"`)

// assetsOf returns the paths of a page's stylesheets and scripts.
func assetsOf(page string) (paths []string) {
	for _, match := range assetLink.FindAllStringSubmatch(page, -1) {
		paths = append(paths, match[1])
	}
	return paths
}

// fetchAssets loads what the home page names, as a browser would. An asset may be gone only if the page no longer names
// it, which means that the page was loaded just before a switch.
func (v *visitors) fetchAssets(page string) error {
	for _, path := range assetsOf(page) {
		_, err := v.send(http.MethodGet, blogURL+path, "")
		if errors.Is(err, errNotFound) {
			now, reloadErr := v.send(http.MethodGet, blogURL, "")
			if reloadErr == nil && !strings.Contains(now, path) {
				continue
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

func (v *visitors) send(method, url, body string) (string, error) {
	request, _ := http.NewRequest(method, url, strings.NewReader(body)) // the URL is valid
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := v.client.Do(request)
	if err != nil {
		return "", err
	}
	return readPage(response)
}

// errHeldTooLong means that a replacement has taken over 30 seconds. Tests accept that, because it depends on how busy
// the machine is.
var errHeldTooLong = errors.New("the router has given up waiting")

var errNotFound = errors.New("404 Not Found")

// heldTooLong is the same for a held connection. After a gap of over 15 seconds, the kernel may repeat its first packet
// later than a stopping proxy waits for it, which is 10 seconds.
const heldTooLong = 25 * time.Second

// readPage returns the body of a response, or an error unless its status is 200 or 201.
func readPage(response *http.Response) (string, error) {
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case response.Header.Get("Retry-After") != "":
		err = errHeldTooLong
	case err == nil && response.StatusCode == http.StatusNotFound:
		err = fmt.Errorf("%w: %s", errNotFound, bytes.TrimSpace(text))
	case err == nil && response.StatusCode != http.StatusOK && response.StatusCode != http.StatusCreated:
		err = fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(text))
	}
	return string(text), err
}

// awaitRelease waits until a release responds.
func (v *visitors) awaitRelease(t testing.TB, release int) {
	t.Helper()
	eventually(t, fmt.Sprint("release ", release, " serves"), func() error {
		page, err := v.send(http.MethodGet, blogURL, "")
		if err == nil && page != fmt.Sprintln("release", release) {
			err = fmt.Errorf("got %q", page)
		}
		return err
	})
}

// takeLongest returns the longest wait since the last call.
func (v *visitors) takeLongest() (longest time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	longest, v.longest = v.longest, 0
	return longest
}

// takeFailures returns the requests that have failed since the last call.
func (v *visitors) takeFailures() (failures []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	failures, v.failures = v.failures, nil
	return failures
}

// countOrders returns how many orders are stored twice, and how many acknowledged ones are missing. Call stop first.
func (v *visitors) countOrders(t testing.TB) (doubled, lost int) {
	list, err := v.send(http.MethodGet, blogURL+"orders", "")
	check(t, err)
	stored := map[string]bool{}
	for order := range strings.FieldsSeq(list) {
		if stored[order] {
			doubled++
		}
		stored[order] = true
	}
	for _, order := range v.orders {
		if !stored[order] {
			lost++
		}
	}
	return doubled, lost
}

// checkNoFailure stops the visitors, and fails the test if a request has failed.
func (v *visitors) checkNoFailure(t testing.TB) {
	t.Helper()
	v.stop()
	if n := len(v.failures); n > 0 {
		t.Errorf("%d of %d requests failed:\n%s", n, v.sent, strings.Join(v.failures[:min(n, 20)], "\n"))
	}
}

// checkOrders is like checkNoFailure, and also checks that each order is stored once.
func (v *visitors) checkOrders(t testing.TB) {
	t.Helper()
	v.checkNoFailure(t)
	if doubled, lost := v.countOrders(t); doubled+lost > 0 {
		t.Errorf("of %d orders, %d are doubled and %d lost", len(v.orders), doubled, lost)
	}
}
