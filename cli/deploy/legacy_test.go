package deploy

import (
	"context"
	"testing"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
)

func TestFieldsAndOldTextsAreTreatedAlike(t *testing.T) {
	type treatment struct{ stopsSite, awaitsCertificate, resolvesItself bool }
	treat := func(f whyapi.Finding) treatment {
		f.Severity = whyapi.Error
		r := &run{}
		r.Diagnose = func(context.Context, *client.Client, string, string, string) (whyapi.Diagnosis, error) {
			return whyapi.Diagnosis{Findings: []whyapi.Finding{f}}, nil
		}
		o, _ := r.diagnose(t.Context(), newObject(ingressKind, "a", "b"))
		got := o.why.Findings[0]
		return treatment{stopsSite(got), awaitsCertificate(got), got.ResolvesItself}
	}
	for _, c := range []struct {
		oldCause, oldNext string
		fields            whyapi.Finding
		want              treatment
	}{
		{"ACME has not issued the Secret s: no answer", "remove that obstacle, or wait; Holt tries again by itself",
			whyapi.Finding{Problem: problem.CertificatePending}, treatment{stopsSite: true, awaitsCertificate: true}},
		{"the Secret s does not exist, and the annotation a leaves it to another issuer", "check that issuer",
			whyapi.Finding{Problem: problem.CertificatePending}, treatment{stopsSite: true, awaitsCertificate: true}},
		{"the Secret s does not exist", "create it with kubectl create secret tls, or turn ACME on",
			whyapi.Finding{Problem: problem.ACMEOff}, treatment{}},
		{"listener l: InvalidCertificateRef", "create the TLS Secret, fix certificateRefs, or turn ACME on",
			whyapi.Finding{Problem: problem.ListenerCertificateMissing}, treatment{awaitsCertificate: true}},
		{"not scheduled yet", "wait for the scheduler",
			whyapi.Finding{ResolvesItself: true}, treatment{stopsSite: true, resolvesItself: true}},
		{"does not exist", "create the Service", whyapi.Finding{}, treatment{stopsSite: true}},
	} {
		old := whyapi.Finding{Cause: c.oldCause, Next: c.oldNext}
		reworded := c.fields
		reworded.Cause = "a reworded cause"
		reworded.Next = "a reworded next step"
		for _, f := range []whyapi.Finding{old, reworded} {
			if got := treat(f); got != c.want {
				t.Errorf("%+v: got %+v, want %+v", f, got, c.want)
			}
		}
	}
}
