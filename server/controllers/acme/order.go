package acme

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	acmez "github.com/mholt/acmez/v3/acme"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/objects/acmestate"
)

// pollBackoff sets the delay between two requests for the status of an order.
var pollBackoff = backoff.Policy{First: pollInterval, Max: 8 * time.Second}

// obtain takes the stored order, or a new one, from its present status to a stored certificate.
func (a *attempt) obtain(ctx context.Context) (err error) {
	if slices.ContainsFunc(a.hosts, func(host string) bool { return !a.wanted.byDNS[host] }) {
		if err := a.publisher.awaitAnyNode(ctx); err != nil {
			return err
		}
	}
	if a.account, err = a.issuer.account(ctx, &a.reply); err != nil {
		return err
	}
	order, err := a.openOrder(ctx)
	var open openChallenges
	var answered, finalized bool
	delay := pollBackoff.First
	for err == nil {
		switch {
		case order.Status == acmez.StatusValid:
			return a.download(ctx, order)
		case order.Status == acmez.StatusPending && !answered:
			open, err = a.answerChallenges(ctx, order)
			answered = true
		case order.Status == acmez.StatusReady && !finalized:
			order, err = a.finalize(ctx, order)
			finalized = true
		case slices.Contains([]string{acmez.StatusPending, acmez.StatusReady, acmez.StatusProcessing}, order.Status):
			if !sleep.For(ctx, max(delay, time.Until(a.reply.retryAfter))) {
				return errors.Join(ctx.Err(), obstacle{"CASlow", fmt.Sprintf("The CA is responding, but the order is still %s after %s.", order.Status, attemptTimeout)})
			}
			order, err = a.getOrder(ctx)
			if err == nil && order.Status == acmez.StatusPending && delay > pollBackoff.First {
				err = a.checkChallenges(ctx, &open)
			}
			delay = pollBackoff.Next(delay)
		default:
			return a.explainInvalid(ctx, order)
		}
	}
	return err
}

// openOrder resumes the stored order if it is still usable, and creates an order otherwise. If the new order's URL cannot
// be stored, it returns that error, and the URL stays in a.record for run to store.
func (a *attempt) openOrder(ctx context.Context) (order acmez.Order, err error) {
	stored := &a.record.Order
	matches := stored.URL != "" && stored.Account == a.account.Location && slices.Equal(stored.Hosts, a.hosts)
	unexpired := stored.Expires.IsZero() || time.Now().Before(stored.Expires)
	if matches && unexpired {
		return a.getOrder(ctx)
	}
	*stored = acmestate.Order{Account: a.account.Location, Hosts: a.hosts}
	if stored.Key, err = newKey(); err != nil {
		return order, err
	}
	a.issuer.creating.Lock()
	defer a.issuer.creating.Unlock()
	// Store the record before contacting the CA. The write fails on a deposed leader or if admission rejects the record,
	// and in both cases the order's URL could not be stored either.
	if err := a.issuer.secrets.putRecord(ctx, a.record); err != nil {
		return order, err
	}
	if order, err = a.newOrder(ctx); err != nil {
		return order, err
	}
	stored.URL = order.Location
	stored.Expires = order.Expires
	return order, a.issuer.secrets.putRecord(ctx, a.record)
}

// newOrder creates an order at the CA. A renewal identifies the certificate that it replaces, which exempts it from the
// CA's rate limits.
func (a *attempt) newOrder(ctx context.Context) (acmez.Order, error) {
	var request acmez.Order
	for _, host := range identifiers(a.hosts) {
		request.Identifiers = append(request.Identifiers, acmez.Identifier{Type: "dns", Value: host})
	}
	hasWindow := !a.record.Renewal.Start.IsZero()
	if hasWindow && a.current.directory == a.issuer.settings.Directory && len(covered(a.current.leaf, a.hosts)) > 0 {
		request.Replaces, _ = acmez.ARIUniqueIdentifier(a.current.leaf) // the field is optional
	}
	order, err := a.issuer.client.NewOrder(ctx, a.account, request)
	if request.Replaces != "" && problemOf(err).Type != "" && !a.rateLimited(err) {
		// The certificate may have been replaced already, or may belong to another account.
		request.Replaces = ""
		return a.issuer.client.NewOrder(ctx, a.account, request)
	}
	return order, err
}

// identifiers leaves out the hosts that a wildcard among them covers. Let's Encrypt rejects an order with both.
func identifiers(hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		label, domain, _ := strings.Cut(host, ".")
		return label != "*" && slices.Contains(hosts, "*."+domain)
	})
}

func (a *attempt) getOrder(ctx context.Context) (acmez.Order, error) {
	order, err := a.issuer.client.GetOrder(ctx, a.account, acmez.Order{Location: a.record.Order.URL})
	if a.rejected(err) { // the CA has forgotten the order
		a.record.Order = acmestate.Order{}
	}
	return order, err
}

func (a *attempt) finalize(ctx context.Context, order acmez.Order) (acmez.Order, error) {
	key, err := parseKey(a.record.Order.Key)
	if err != nil {
		return order, lostOrder{obstacle{"NotStored", fmt.Sprintf("The stored order is damaged: %v.", err)}}
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: identifiers(a.hosts)}, key)
	if err != nil {
		return order, err
	}
	order, err = a.issuer.client.FinalizeOrder(ctx, a.account, order, csr)
	if order.Status == acmez.StatusInvalid {
		err = nil // the caller explains an invalid order
	}
	return order, err
}

// download fetches and checks the certificate, and writes the TLS Secret. If that write fails, the order is kept, so the
// next attempt can download the same certificate.
func (a *attempt) download(ctx context.Context, order acmez.Order) error {
	chains, err := a.issuer.client.GetCertificateChain(ctx, a.account, order.Certificate)
	if err != nil {
		return err
	}
	chain := chains[0].ChainPEM
	key := a.record.Order.Key
	directory := a.issuer.settings.Directory
	pair, err := tls.X509KeyPair(chain, []byte(key))
	if err != nil {
		return unusableCertificate(err.Error())
	}
	coversAllHosts := len(covered(pair.Leaf, a.hosts)) == len(a.hosts)
	if !coversAllHosts || time.Now().After(pair.Leaf.NotAfter) {
		return unusableCertificate("either it does not cover every host, or it has expired according to the leader's clock")
	}

	old := a.issuer.secrets.get(a.wanted.secret)
	if _, writable := readCertificate(old); !writable {
		return obstacle{"NotStored", "Something other than Holt changed the Secret, so the certificate was not saved."}
	}
	if err := a.issuer.secrets.put(ctx, tlsSecret(a.wanted.secret, old, chain, key, directory)); err != nil {
		return err
	}
	noteIssued(&a.record, a.wanted, directory, time.Now())
	a.record.Renewal = acmestate.Renewal{Fingerprint: fingerprint(a.wanted.secret, chain), At: lastPart(pair.Leaf, 3)}
	if info := chains[0].RenewalInfo; info != nil {
		a.schedule(pair.Leaf, *info, time.Now())
	}
	return nil
}

func unusableCertificate(why string) error {
	return lostOrder{obstacle{"Unusable", fmt.Sprintf("The CA's certificate is unusable: %s.", why)}}
}
