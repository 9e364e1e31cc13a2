package credentials

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

// foundedAt creates the credentials of a first server whose clock shows the time.
func foundedAt(t *testing.T, when time.Time, log *bytes.Buffer) (*Server, Credentials) {
	s := newServer(t, log)
	creds, err := s.createCluster(when)
	testkit.Must(t, err)
	return s, creds
}

func checkDatesOf(t *testing.T, id pki.Identity) error {
	holder, err := pki.NewHolder(id)
	testkit.Must(t, err)
	return (&Renewal{identity: holder}).CheckDates()
}

func TestAClockBeforeTheCARenewsNothing(t *testing.T) {
	var log bytes.Buffer
	s, before := foundedAt(t, time.Now().AddDate(1, 0, 0), &log)
	after, err := s.load(t.Context())
	testkit.Must(t, err)
	saved, err := pki.LoadIdentity(s.Dir.Identity())
	testkit.Must(t, err)
	if !bytes.Equal(after.CertPEM, before.CertPEM) || !bytes.Equal(saved.CertPEM, before.CertPEM) {
		t.Error("the certificate was replaced")
	}
	if !strings.Contains(log.String(), "clock is wrong") {
		t.Errorf("the log does not blame the clock: %s", &log)
	}
	if err := checkDatesOf(t, after.Identity); err != nil {
		t.Errorf("the server would restart in vain: %v", err)
	}
}

func TestACertificateThatExpiresDuringTheStartAsksForARestart(t *testing.T) {
	s, before := foundedAt(t, time.Now().AddDate(-2, 0, 0), new(bytes.Buffer))
	if err := checkDatesOf(t, before.Identity); err == nil {
		t.Error("the server would wait for a leader forever")
	}
	after, err := s.load(t.Context())
	testkit.Must(t, err)
	testkit.Must(t, checkDatesOf(t, after.Identity))
}
