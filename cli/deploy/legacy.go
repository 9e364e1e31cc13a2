package deploy

import (
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
)

// Servers of v0.3.0 send findings without Problem and ResolvesItself, so these phrases stand in for the fields.
const (
	// legacyWaitPrefix begins the next step of a finding that resolves by itself.
	legacyWaitPrefix = "wait"
	// legacyACMEOffPhrase is part of the next step for a site that has no certificate because ACME is off.
	legacyACMEOffPhrase = "turn ACME on"
)

// legacyPendingPhrases are parts of the causes for a certificate that has not been issued yet.
var legacyPendingPhrases = []string{"ACME has not issued", "another issuer", "InvalidCertificateRef"}

// classifyLegacyFinding derives Problem and ResolvesItself from the texts of a finding that has neither field.
func classifyLegacyFinding(f *whyapi.Finding) {
	if f.Problem != "" || f.ResolvesItself {
		return
	}
	f.ResolvesItself = strings.HasPrefix(f.Next, legacyWaitPrefix)
	pending := slices.ContainsFunc(legacyPendingPhrases, func(phrase string) bool { return strings.Contains(f.Cause, phrase) })
	acmeOff := strings.Contains(f.Next, legacyACMEOffPhrase)
	switch {
	case pending && acmeOff:
		f.Problem = problem.ListenerCertificateMissing
	case pending:
		f.Problem = problem.CertificatePending
	case acmeOff:
		f.Problem = problem.ACMEOff
	}
}
