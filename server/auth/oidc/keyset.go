package oidc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/holt-project/holt/internal/sleep"
)

// maxWaiting bounds the requests that wait for one issuer.
const maxWaiting = 64

var errSignature = errors.New("the token's signature does not match any of the issuer's keys")

// ErrKeysUnavailable means that a token could not be checked. The token may still be valid.
var ErrKeysUnavailable = errors.New("the issuer's current keys cannot be fetched")

// keySet holds the keys of one issuer.
type keySet struct {
	source         keySource
	latest         atomic.Pointer[fetchResult]
	fetchRequested chan struct{} // asks for a fetch
	waiting        atomic.Int32
}

// fetchResult is immutable. After an error it has the keys and the discovery document of the last success.
type fetchResult struct {
	keys      []jose.JSONWebKey
	discovery discovery
	err       error
	started   time.Time
	replaced  chan struct{}
}

func newKeySet(source keySource) *keySet {
	k := &keySet{source: source, fetchRequested: make(chan struct{}, 1)}
	k.latest.Store(&fetchResult{replaced: make(chan struct{})})
	return k
}

// verify checks the signature. If no known key verifies it, it waits for a fresh fetch, because the issuer may have a new
// key.
func (k *keySet) verify(ctx context.Context, token *jose.JSONWebSignature) error {
	verifies := func(key jose.JSONWebKey) bool {
		if id := token.Signatures[0].Header.KeyID; id != "" && id != key.KeyID {
			return false
		}
		_, err := token.Verify(key.Key)
		return err == nil
	}
	arrived := time.Now()
	for {
		latest := k.latest.Load()
		switch {
		case slices.ContainsFunc(latest.keys, verifies):
			return nil
		case latest.err == nil && latest.started.After(arrived):
			return errSignature
		}
		if err := k.refetch(ctx, latest); err != nil {
			return fmt.Errorf("%w, and %w: %w", errSignature, ErrKeysUnavailable, err)
		}
	}
}

// refetch requests a new fetch, and waits until its result replaces latest. It returns nil even if the new fetch fails, so
// the caller must check the new result. If latest has an error, refetch returns that without waiting.
func (k *keySet) refetch(ctx context.Context, latest *fetchResult) error {
	select {
	case k.fetchRequested <- struct{}{}:
	default:
	}
	if latest.err != nil {
		return latest.err
	}
	defer k.waiting.Add(-1)
	if k.waiting.Add(1) > maxWaiting {
		return errors.New("too many requests are waiting for the issuer's keys")
	}
	select {
	case <-latest.replaced:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run fetches the keys until ctx is canceled: at startup, when a request asks, and periodically to drop withdrawn keys.
// After a failed fetch it keeps the previous keys, publishes the error with them, and tries again sooner.
func (k *keySet) run(ctx context.Context, t timing, log *slog.Logger) {
	for {
		old := k.latest.Load()
		next := &fetchResult{started: time.Now(), replaced: make(chan struct{})}
		next.keys, next.err = k.source.fetch(ctx, t.fetch, &next.discovery)
		switch {
		case ctx.Err() != nil:
			return
		case next.err != nil && old.err == nil:
			log.Warn("cannot fetch the keys of an OIDC issuer; the known keys remain valid", "issuer", k.source.url, "error", next.err)
		case next.err == nil && old.err != nil:
			log.Info("an OIDC issuer is reachable again", "issuer", k.source.url)
		}
		nextFetch := t.refresh
		if next.err != nil {
			next.keys = old.keys
			next.discovery = old.discovery
			nextFetch = 10 * t.minInterval
		}
		k.latest.Store(next)
		close(old.replaced)
		if !sleep.For(ctx, t.minInterval) || !sleep.OrWake(ctx, nextFetch-t.minInterval, k.fetchRequested) {
			return
		}
	}
}
