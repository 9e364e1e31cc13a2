package deploy

import (
	"testing"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/holtapi"
)

func TestAFindingsProblemDecidesHowASiteIsAwaited(t *testing.T) {
	type treatment struct{ stopsSite, awaitsCertificate bool }
	for reason, want := range map[problem.Reason]treatment{
		problem.CertificatePending:         {stopsSite: true, awaitsCertificate: true},
		problem.ACMEOff:                    {},
		problem.ListenerCertificateMissing: {awaitsCertificate: true},
		"":                                 {stopsSite: true},
	} {
		f := holtapi.Finding{Severity: holtapi.SeverityError, Problem: reason}
		got := treatment{stopsSite(f), awaitsCertificate(f)}
		if got != want {
			t.Errorf("%q: got %+v, want %+v", reason, got, want)
		}
	}
}
