//go:build linux

package networkpolicy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/sleep"
)

var policiesGVR = networkingv1.SchemeGroupVersion.WithResource("networkpolicies")

// WatchPolicies passes the policies to the enforcer until ctx is canceled. The known channels must be closed once the nodes
// and the local pods have been listed. AwaitAll has no timeout here, so it returns false only when ctx is canceled.
func WatchPolicies(ctx context.Context, c *client.Client, e *Enforcer, known ...<-chan struct{}) {
	policies := client.NewCache[networkingv1.NetworkPolicy](c, policiesGVR, "", func() {}, e.log)
	policies.Observe(e.SetPolicy)
	var wg sync.WaitGroup
	wg.Go(func() { policies.Run(ctx) })
	if client.AwaitAll(ctx, known...) && client.AwaitAll(ctx, policies.Synced()) {
		e.PoliciesListed()
	}
	wg.Wait()
}

// WatchPeers returns a Config.WatchPeers that follows the API, at most until ctx ends.
func WatchPeers(ctx context.Context, c *client.Client) func(*Enforcer) (stop func()) {
	return func(e *Enforcer) func() {
		ctx, cancel := context.WithCancel(ctx)
		namespaces := client.NewCache[corev1.Namespace](c, corev1.SchemeGroupVersion.WithResource("namespaces"), "", func() {}, e.log)
		namespaces.Observe(e.SetNamespace)
		peers := client.NewCache[podpeer.Peer](c, podpeer.Resource, "", func() {}, e.log)
		peers.Observe(e.SetPeer)
		var wg sync.WaitGroup
		wg.Go(func() { namespaces.Run(ctx) })
		wg.Go(func() { peers.Run(ctx) })
		wg.Go(func() {
			if client.AwaitAll(ctx, namespaces.Synced(), peers.Synced()) {
				e.PeersListed()
			}
		})
		return func() {
			cancel()
			wg.Wait()
		}
	}
}

// AwaitPolicies waits until the node enforces all policies that were created before the pod. The watch of policies may
// lag behind the watch of pods, so it compares the model with a server's list. It skips that request for a static pod,
// and for a pod that has run before.
func AwaitPolicies(ctx context.Context, c *client.Client, e *Enforcer, pod *corev1.Pod, static bool) error {
	retry := backoff.Policy{First: 2 * time.Millisecond, Max: 250 * time.Millisecond}
	for delay := retry.First; ; delay = retry.Next(delay) {
		err := e.syncModel()
		if err == nil && !static && pod.Status.PodIP == "" {
			err = compareWithServer(ctx, c, e, pod)
		}
		// Only ErrIncomplete is retried. Success, or any other error from the steps above, ends the wait.
		if err == nil {
			err = awaitTable(ctx, e, pod)
		}
		if !errors.Is(err, ErrIncomplete) {
			return err
		}
		if !sleep.For(ctx, delay) {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
}

// awaitTable waits until the table is up to date for the pod. A pod that no policy selects needs no rule of its own, so
// it starts even if the update is slow or fails, which other namespaces can cause. Run logs the error in that case.
func awaitTable(ctx context.Context, e *Enforcer, pod *corev1.Pod) error {
	const unselectedPodTimeout = time.Second
	if e.selects(pod) {
		return e.Sync()
	}
	ctx, cancel := context.WithTimeout(ctx, unselectedPodTimeout)
	defer cancel()
	go func() {
		defer cancel()
		_ = e.Sync()
	}()
	<-ctx.Done()
	return nil
}

// compareWithServer returns ErrIncomplete if the enforcer lacks some of the namespace's policies, or if they cannot be
// listed, so that the caller retries.
func compareWithServer(ctx context.Context, c *client.Client, e *Enforcer, pod *corev1.Pod) error {
	var list networkingv1.NetworkPolicyList
	query := "resourceVersion=" + pod.ResourceVersion // needs no leader
	err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(policiesGVR, pod.Namespace, "", ""), Query: query}, &list)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	case !e.knows(pod.Namespace, list.Items):
		return ErrIncomplete
	}
	return nil
}
