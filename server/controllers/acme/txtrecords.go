package acme

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/controllers/acme/dns01"
	"github.com/holt-project/holt/server/objects/acmestate"
)

const (
	// txtSecret lists the records that may be in the DNS.
	txtSecret = acmestate.DNSName + "-records"
	// abandonAfter ends the attempts to remove a record.
	abandonAfter = 7 * 24 * time.Hour
)

// txtRecords manages the TXT records for DNS-01. Each one is listed before it is written, so that any leader can remove
// it.
type txtRecords struct {
	secrets secrets
	// mu serializes the writes of the list. It is held during a removal, so that no attempt adds that record meanwhile.
	mu sync.Mutex
}

// txtEntry is one TXT record in the list. Owner is the name of the order's record, and the TXT record is needed for as
// long as roundOf returns Round for it.
type txtEntry struct {
	dns01.Record
	Owner string    `json:"owner"`
	Round string    `json:"round"`
	Since time.Time `json:"since"`
}

// roundOf changes when an order ends or an attempt fails, and survives a change of the leader.
func roundOf(r acmestate.Record) string {
	return acmestate.Hash(r.Order.URL, r.Failure.At.UTC().Format(time.RFC3339Nano))
}

// txtProof is the record that validates a host. The host may be a wildcard.
type txtProof struct {
	host   string
	record dns01.Record
}

// hostError is a failure that concerns one host of an order.
type hostError struct {
	obstacle
	host string
}

func (e hostError) Unwrap() error { return e.obstacle }

// txtError describes why a host's TXT record could not be published.
func txtError(host, reason string, err error) error {
	message := fmt.Sprintf("The TXT record for %s could not be published: %s. Check the settings in the Secret kube-system/%s.",
		host, describe(err), acmestate.DNSName)
	return hostError{obstacle{reason, message}, host}
}

// client returns a client with the current settings. Invalid settings have no zone, so all its calls fail.
func (t *txtRecords) client() *dns01.Client {
	settings, _ := acmestate.LoadDNS(t.secrets.view())
	return dns01.New(settings)
}

// publish writes the TXT records, and waits until the authoritative servers have them. After an error, the records that it
// has added stay in the list, so that clean can remove them.
func (t *txtRecords) publish(ctx context.Context, owner acmestate.Record, proofs []txtProof) error {
	client := t.client()
	records := make([]dns01.Record, len(proofs))
	hosts := map[dns01.Record]string{}
	for i, p := range proofs {
		records[i] = p.record
		hosts[p.record] = p.host
	}
	// List and add the records one at a time, so that a provider that rejects them leaves only one entry to clean up.
	for _, r := range records {
		if err := t.addToList(ctx, owner, r); err != nil {
			return err
		}
		if err := client.Add(ctx, r); err != nil {
			return txtError(hosts[r], "DNSUpdateFailed", err)
		}
	}
	if late, err := client.Await(ctx, records); err != nil {
		return txtError(hosts[late], "DNSNotPropagated", err)
	}
	return nil
}

// addToList stores a TXT record in the list, together with the order that needs it.
func (t *txtRecords) addToList(ctx context.Context, owner acmestate.Record, r dns01.Record) error {
	ownerName := acmestate.RecordKey(owner.Namespace, owner.Secret).Name
	entry, err := json.Marshal(txtEntry{Record: r, Owner: ownerName, Round: roundOf(owner), Since: time.Now()})
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.read()
	s.Data[acmestate.Hash(r.Zone, r.Name, r.Value)] = entry
	return t.secrets.put(ctx, s)
}

func (t *txtRecords) read() *corev1.Secret {
	key := acmestate.SystemKey(txtSecret)
	return editable(key, t.secrets.get(key), corev1.SecretTypeOpaque)
}

// keepClean removes the records that no order needs, until ctx ends. It also runs while ACME is off.
func (t *txtRecords) keepClean(ctx context.Context, store *fsm.Store, log *slog.Logger) {
	retry := backoff.Policy{First: time.Second, Max: time.Minute}
	var delay time.Duration
	for sleep.For(ctx, passPause) {
		seen := store.View().Revision()
		if t.clean(ctx, log) {
			delay = 0
			_ = store.WaitChange(ctx, seen, "secrets") // the loop's condition handles the end
		} else {
			delay = retry.Next(delay)
			sleep.For(ctx, delay)
		}
	}
}

// clean removes the TXT records that are not needed, and reports whether it removed them all. After a failure, it leaves
// the rest of that zone for the next call.
func (t *txtRecords) clean(ctx context.Context, log *slog.Logger) bool {
	failed := map[string]bool{}
	for key, data := range t.read().Data {
		var e txtEntry
		_ = json.Unmarshal(data, &e) // a damaged entry has no zone and is old, so it is dropped
		if failed[e.Zone] {
			continue
		}
		// A missing or damaged owner decodes as an empty record, which has no order that needs the TXT record.
		owner := acmestate.Decode(t.secrets.get(acmestate.SystemKey(e.Owner)))
		if roundOf(owner) == e.Round {
			continue // the order still needs the record
		}
		if err := t.remove(ctx, key, data, e, log); err != nil {
			failed[e.Zone] = true
			if ctx.Err() == nil {
				log.Warn("cannot remove a TXT record; will retry", "name", e.Name, "error", err)
			}
		}
	}
	return len(failed) == 0
}

// remove deletes a TXT record at the provider, and then its entry in the list. If the provider fails, the entry stays for
// another try, unless it is older than abandonAfter.
func (t *txtRecords) remove(ctx context.Context, key string, data []byte, e txtEntry, log *slog.Logger) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.read()
	if !bytes.Equal(s.Data[key], data) { // an attempt needs the record again
		return nil
	}
	if err := t.client().Remove(ctx, e.Record); err != nil {
		if time.Since(e.Since) < abandonAfter || ctx.Err() != nil {
			return err
		}
		log.Warn("giving up on removing a TXT record; remove it by hand", "name", e.Name, "value", e.Value, "error", err)
	}
	delete(s.Data, key)
	return t.secrets.put(ctx, s)
}
