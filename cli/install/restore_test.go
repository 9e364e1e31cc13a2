package install

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/pki"
)

func TestARestoreComesBeforeTheService(t *testing.T) {
	m := newMachine(t)
	m.Settings = map[string]any{"backup-to": "/mnt/backups"}
	before := m.files()
	wrongKeys := errors.New("wrong keys")
	m.Restore = func(Service) error { return wrongKeys }
	if _, err := m.Run(t.Context()); !errors.Is(err, wrongKeys) {
		t.Fatalf("got %v", err)
	}
	m.equal(before, m.files())
	m.equal([]string(nil), m.enabled)

	// An earlier attempt was interrupted after it had restored the data directory.
	authority, err := pki.NewAuthority(time.Now())
	m.must(err)
	pair, err := authority.Issue(pki.Subject{User: "server"}, time.Now())
	m.must(err)
	m.must(os.MkdirAll(m.Root+"/var/lib/holt/server", 0o700))
	m.must(pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}.Save(m.Root + "/var/lib/holt/server/tls"))
	var restored []Service
	m.Restore = func(s Service) error {
		restored = append(restored, s)
		return nil
	}
	_, err = m.Run(t.Context())
	m.must(err)
	m.equal([]Service{{Role: "server", Config: map[string]any{"agent": true, "backup-to": "/mnt/backups"}}}, restored)
	m.equal([]string{"holt@server"}, m.enabled)
}

func TestARestoreThatTheServiceWouldNotRunIsRejected(t *testing.T) {
	for want, prepare := range map[string]func(*machine){
		"cannot be used with --join": func(m *machine) { m.Settings = map[string]any{"join": "https://127.0.0.1:1"} },
		"or a token":                 func(m *machine) { m.Token = agentToken },
		"remove the key join":        func(m *machine) { m.put(configFile("server"), "join: https://127.0.0.1:1") },
		"this machine is an agent":   func(m *machine) { m.put(configFile("agent"), "name: a") },
		"use an absolute path":       func(m *machine) { m.Settings = map[string]any{"data-dir": "data"} },
	} {
		m := newMachine(t)
		m.Restore = func(Service) error { return errors.New("the restore has run") }
		prepare(m)
		if _, err := m.Run(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
