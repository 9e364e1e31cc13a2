package identity

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// followInterval is how often the keys are polled, in case a forced rotation did not wait for this node. Otherwise the
	// servers notify the node of each phase.
	followInterval = 10 * time.Minute
	followRetry    = 5 * time.Second
	followTimeout  = time.Minute
)

// GossipKeys returns the current gossip keys, beginning with the key that encrypts.
func (i *Identity) GossipKeys() [][]byte {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.stored.GossipKeys()
}

// UseGossipKeys calls use with the gossip keys now and after each change, one call at a time.
func (i *Identity) UseGossipKeys(use func([][]byte) error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.useGossipKeys = append(i.useGossipKeys, use)
	return use(i.stored.GossipKeys())
}

// KeepKeys follows the cluster's keys until ctx ends. No error is final; the kind of error only decides how long to wait
// before the next attempt.
func (i *Identity) KeepKeys(ctx context.Context, api *client.Client) {
	var wait time.Duration
	for sleep.For(ctx, wait) {
		err := i.FollowKeys(ctx, api, 0)
		switch {
		case err == nil:
			wait = followInterval
		case client.IsUnknownAuthority(err):
			i.cfg.Log.Error(join.ErrMissedRotation.Error())
			wait = time.Minute
		default:
			i.cfg.Log.Debug("failed to read the cluster's keys; will retry", "error", err)
			wait = followRetry
		}
	}
}

// FollowKeys reads the cluster's keys, saves them and uses them. It does nothing if revision is not zero and the node
// already has that revision's keys.
func (i *Identity) FollowKeys(ctx context.Context, api *client.Client, revision uint64) error {
	i.following.Lock()
	defer i.following.Unlock()
	if revision != 0 && revision == i.revision {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	var keys join.Keys
	if err := api.Do(ctx, client.Request{Method: http.MethodGet, Path: join.PathKeys}, &keys); err != nil {
		return err
	}
	// The gossip keys and the CA are independent, so apply each even if the other fails.
	gossipErr := i.setGossipKeys(keys.Gossip)
	trustErr := i.Follow(ctx, keys.Trust, signer(api, nil), i.cfg.saveIdentity)
	if err := errors.Join(gossipErr, trustErr); err != nil {
		return err
	}
	i.revision = keys.Revision
	return nil
}

// setGossipKeys passes new keys to their users, and then saves them. If a step fails, the users before it keep the new
// keys, and the next call repeats all steps.
func (i *Identity) setGossipKeys(keys [][]byte) error {
	if len(keys) == 0 {
		return errors.New("the server has sent no gossip key")
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	g := i.stored
	if slices.EqualFunc(keys, g.GossipKeys(), bytes.Equal) {
		return nil
	}
	for _, use := range i.useGossipKeys {
		if err := use(keys); err != nil {
			return err
		}
	}
	g.GossipKey = keys[0]
	g.OtherGossipKeys = keys[1:]
	return i.store(g)
}
