package main

import (
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"net/http/httptest"
	"os"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	httpPort := flag.Int("http-port", 80, "port of http-01")
	tlsPort := flag.Int("tls-port", 443, "port of tls-alpn-01")
	resolver := flag.String("dns", "", "address of the test's name server, TCP")
	keyID := flag.String("eab-key-id", "", "external account that every account must be bound to")
	macKey := flag.String("eab-hmac-key", "", "key of that account")
	flag.Parse()
	if *resolver == "" {
		return errors.New("-dns is required, so that no public name server is asked")
	}
	quiet := log.New(io.Discard, "", 0)
	store := db.NewMemoryStore()
	if *keyID != "" {
		if err := store.AddExternalAccountKeyByID(*keyID, *macKey); err != nil {
			return err
		}
	}
	authority := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: 90 * 24 * 3600}})
	validator := va.New(quiet, *httpPort, *tlsPort, true, *resolver, store)
	front := wfe.New(quiet, store, validator, authority, []string{"pebble.test"}, true, *keyID != "", 0, 0)
	server := httptest.NewServer(front.Handler())
	hello := map[string]string{"address": server.Listener.Addr().String(), "root": string(authority.GetRootCert(0).PEM())}
	if err := json.NewEncoder(os.Stdout).Encode(hello); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}
