package join

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/holt-project/holt/internal/pki"
)

// RejoinAdvice tells the operator how to bring back an agent whose certificate the cluster does not accept.
const RejoinAdvice = "give the node a new token: on a server, run: holt token create --role agent; then save the token in a file on " +
	"this machine, and run: holt install --token-file FILE (or start holt agent once with --token-file FILE)"

// AdviceAfter returns the operator's next step after the cluster has rejected a renewal.
func AdviceAfter(rejection error) string {
	refused, ok := errors.AsType[refusedError](rejection)
	if ok && refused.code == http.StatusConflict { // the name is revoked or taken, so a token alone does not help
		return "to join under another name, move the agent's tls directory aside, and keep the rest of its data directory, which " +
			"holds its volumes; then pass --name when you " + RejoinAdvice
	}
	return RejoinAdvice
}

// ErrMissedRotation explains why the servers reject the CA of an agent's certificate.
var ErrMissedRotation = errors.New("the cluster no longer trusts the CA of this node's certificate, because the node has missed " +
	"a rotation; " + RejoinAdvice)

// RenewExpired returns a certificate for the signing request of an agent whose certificate has expired or is not valid yet.
// TLS would reject that certificate, so it travels in the request, and its key signs the signing request.
//
// All servers are asked at once, because some may be down. If none grants the renewal and one rejects it, the error matches
// ErrRefused.
func RenewExpired(ctx context.Context, servers []string, id pki.Identity, csr []byte) ([]byte, error) {
	if len(servers) == 0 {
		return nil, errors.New("no server address is known: pass one with --join")
	}
	proof, err := id.Prove(csr)
	if err != nil {
		return nil, fmt.Errorf("sign the request with the previous key: %w", err)
	}
	body, err := json.Marshal(Request{Role: pki.RoleAgent, CSR: csr, Proof: proof, Renew: true, Rotates: true})
	if err != nil {
		return nil, err
	}
	anonymous, err := id.ClientTLS()
	if err != nil {
		return nil, err
	}
	anonymous.Certificates = nil

	servers = slices.Compact(slices.Sorted(slices.Values(servers)))
	certificates := make([][]byte, len(servers))
	errs := make([]error, len(servers))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() {
			certificates[i], errs[i] = renewExpiredAt(ctx, server, anonymous.Clone(), body)
			if errs[i] == nil {
				cancel()
			}
		})
	}
	wg.Wait()
	if granted := slices.Index(errs, nil); granted >= 0 {
		return certificates[granted], nil
	}
	return nil, clearestError(errs)
}

func renewExpiredAt(ctx context.Context, server string, config *tls.Config, body []byte) ([]byte, error) {
	answer, err := call(ctx, config, http.MethodPost, server+PathJoin, body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", server, err)
	}
	var renewal Renewal
	if err := json.Unmarshal(answer, &renewal); err != nil {
		return nil, fmt.Errorf("%s: cannot decode the server's response: %w", server, err)
	}
	return renewal.Certificate, nil
}

// clearestError prefers a server's reason for a rejection to failed connections.
func clearestError(errs []error) error {
	all := errors.Join(errs...)
	if refused, ok := errors.AsType[refusedError](all); ok {
		return refused
	}
	return all
}
