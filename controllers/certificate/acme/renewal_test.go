package acme

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/wfe"
	"golang.org/x/crypto/acme"
)

func TestACMEReadsRenewalInfoAndNamesWhatItReplaces(t *testing.T) {
	a := newTestCA(t)
	client := &Client{HTTP: a.Client()}
	order := Order{Account: a.account(t, client), Hosts: []string{"shop.test"}, Key: newKey()}
	first, err := client.Issue(t.Context(), order, publisher(a.publish))
	if err != nil {
		t.Fatal(err)
	}
	block := &pem.Block{Type: "CERTIFICATE", Bytes: first[0].Raw}
	chain := pem.EncodeToMemory(block)
	window := func() RenewalInfo {
		info, err := client.RenewalInfo(t.Context(), a.URL+wfe.DirectoryPath, chain)
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	if info := window(); info.Start.Before(time.Now()) || info.End.After(first[0].NotAfter) || info.RetryAfter == 0 {
		t.Errorf("of a new certificate: %+v", info)
	}
	owner, _ := client.client(order.Account)
	if err := owner.RevokeCert(t.Context(), nil, block.Bytes, acme.CRLReasonUnspecified); err != nil {
		t.Fatal(err)
	}
	if info := window(); info.Start.After(time.Now()) {
		t.Errorf("of a revoked certificate: %+v", info)
	}

	var orders []bool // whether each one names a certificate
	a.fault = func(_ http.ResponseWriter, r *http.Request) bool {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var jws struct{ Payload string }
		_ = json.Unmarshal(body, &jws)
		payload, _ := base64.RawURLEncoding.DecodeString(jws.Payload)
		if strings.Contains(string(payload), `"identifiers"`) {
			orders = append(orders, strings.Contains(string(payload), `"replaces"`))
		}
		return false
	}
	order.Replaces = chain
	for _, replaced := range []bool{false, true} { // the CA does not replace a certificate twice
		a.awaitOrder(t, block.Bytes, replaced)
		if _, err := client.Issue(t.Context(), order, publisher(a.publish)); err != nil {
			t.Fatal(err)
		}
	}
	if want := []bool{true, true, false}; !slices.Equal(orders, want) {
		t.Errorf("the orders name a certificate: %v, want %v", orders, want)
	}

	a.fault = func(w http.ResponseWriter, _ *http.Request) bool {
		_, _ = io.WriteString(w, `{"newOrder": "/order"}`)
		return true
	}
	if _, err := client.RenewalInfo(t.Context(), a.URL, chain); !errors.Is(err, ErrNoRenewalInfo) {
		t.Errorf("of a CA without renewal information: %v", err)
	}
}
