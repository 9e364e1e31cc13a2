package identity

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// followInterval is for a node that a forced rotation has not waited for. Other nodes are told of each phase.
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

// KeepKeys follows the cluster's keys until ctx ends.
func (i *Identity) KeepKeys(ctx context.Context, api *client.Client) {
	for wait := time.Duration(0); sleep.For(ctx, wait); {
		switch err := i.FollowKeys(ctx, api, 0); {
		case err == nil, apierrors.IsNotFound(err), apierrors.IsForbidden(err): // released servers do not rotate
			wait = followInterval
		case client.IsUnknownAuthority(err):
			i.cfg.Log.Error("the cluster has dropped the CA of this node's certificate: start the agent once with a new token, " +
				"of: holt token create --role agent")
			wait = time.Minute
		default:
			i.cfg.Log.Debug("the cluster's keys could not be read; it is tried again", "error", err)
			wait = followRetry
		}
	}
}

// FollowKeys reads the cluster's keys, saves them and uses them. It does nothing if the node has the keys of a revision
// other than zero already.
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
	if err := errors.Join(i.setGossipKeys(keys.Gossip), i.Follow(ctx, keys.Trust, signer(api, nil), i.cfg.saveIdentity)); err != nil {
		return err
	}
	i.revision = keys.Revision
	return nil
}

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
