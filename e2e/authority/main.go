// Command authority is a certificate authority for tests: Pebble, Let's Encrypt's own test server, at 127.0.0.1. It
// validates hosts on port 80, at the addresses that /etc/hosts gives for them.
package main

import (
	"io"
	"log"
	"net/http"
	"os"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: authority ADDRESS CERTIFICATE KEY")
	}
	os.Setenv("PEBBLE_VA_NOSLEEP", "1")
	quiet := log.New(io.Discard, "", 0)
	store := db.NewMemoryStore()
	validator := va.New(quiet, 80, 443, false, "", store)
	issuer := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {}})
	front := wfe.New(quiet, store, validator, issuer, []string{"pebble.test"}, true, false, 0, 0)
	log.Fatal(http.ListenAndServeTLS(os.Args[1], os.Args[2], os.Args[3], front.Handler()))
}
