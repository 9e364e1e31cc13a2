package pki_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

func holderAt(t *testing.T, ca *pki.Authority, issued time.Time) *pki.Holder {
	t.Helper()
	pair, err := ca.Issue(pki.Subject{User: "n1"}, issued)
	testkit.Must(t, err)
	h, err := pki.NewHolder(pki.Identity{Pair: pair, AuthorityPEM: ca.CertPEM})
	testkit.Must(t, err)
	return h
}

func discard(pki.Identity) error { return nil }

func TestAnInvalidCertificateIsRenewedSoonAfterTheSignerReturns(t *testing.T) {
	for name, offset := range map[string]time.Duration{"expired": -730 * day, "not valid yet": 300 * day} {
		synctest.Test(t, func(t *testing.T) {
			ca := authority(t)
			h := holderAt(t, ca, time.Now().Add(offset))
			var answers atomic.Bool
			sign := func(_ context.Context, csr []byte) ([]byte, error) {
				if !answers.Load() {
					return nil, errors.New("nobody answers")
				}
				return ca.Renew(h.Certificate(), csr, time.Now())
			}
			ctx, cancel := context.WithCancel(t.Context())
			var keeping sync.WaitGroup
			keeping.Go(func() { h.Keep(ctx, sign, discard, slog.New(slog.DiscardHandler)) })
			pass(time.Second)
			if h.Valid() {
				t.Errorf("%s: the certificate counts as valid", name)
			}
			answers.Store(true)
			pass(10 * time.Second)
			if !h.Valid() {
				t.Errorf("%s: the certificate was not renewed", name)
			}
			cancel()
			keeping.Wait()
		})
	}
}

func TestAClockOutsideTheDatesOfTheCARenewsNothing(t *testing.T) {
	for want, founded := range map[string]time.Time{
		"clock is wrong":   time.Now().Add(2 * day),
		"only valid until": time.Now().AddDate(-11, 0, 0),
	} {
		ca, err := pki.NewAuthority(founded)
		testkit.Must(t, err)
		h := holderAt(t, ca, founded)
		before := h.Certificate()
		sign := func(_ context.Context, csr []byte) ([]byte, error) { return ca.Renew(before, csr, time.Now()) }
		err = h.Renew(t.Context(), sign, discard)
		if err == nil || !strings.Contains(err.Error(), want) || h.Certificate() != before {
			t.Errorf("got %v, want %q and the old certificate", err, want)
		}
	}
}
