package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
)

const (
	// burstPods are made at once, on one node.
	burstPods = 100
	// burstClients is how many requests are on their way at the same time.
	burstClients = 16
	burstLabel   = "burst"
)

// burst measures many pods at once on one node: until all run, the memory of their shims, and until all are
// gone. Their process ends when it is asked to.
func (b *bench) burst(ctx context.Context) error {
	if err := b.running(ctx); err != nil {
		return err
	}
	agent := b.cluster.Agents()[0]
	for run := range b.Rounds {
		started, deleted, err := runBurst(ctx, b.cluster.API, fmt.Sprintf("burst-%d", run), agent.Name, func() error {
			if run > 0 {
				return nil
			}
			return b.shims(ctx, agent)
		})
		if err != nil {
			return err
		}
		b.table.AddTimes(fmt.Sprintf("%d pods on one node, from create to Running", burstPods), holt, started)
		b.table.AddTimes(fmt.Sprintf("%d pods, from delete to gone", burstPods), holt, deleted)
	}
	return nil
}

// runBurst starts the pods of a burst on a node, calls whileRunning, and deletes the pods.
func runBurst(ctx context.Context, api *client.Client, prefix, node string, whileRunning func() error) (start, end time.Duration, err error) {
	start, err = startBurst(ctx, api, prefix, node)
	if err != nil {
		return 0, 0, err
	}
	if err := whileRunning(); err != nil {
		return 0, 0, err
	}
	end, err = each(ctx, api, harness.PodsKind, func(ctx context.Context, i int) error {
		return api.Delete(ctx, harness.PodsKind, namespace, burstName(prefix, i), metav1.DeleteOptions{})
	}, deleted)
	return start, end, err
}

// startBurst creates the pods of a burst on a node, and returns how long it took until all were running.
func startBurst(ctx context.Context, api *client.Client, prefix, node string) (time.Duration, error) {
	return each(ctx, api, harness.PodsKind, func(ctx context.Context, i int) error {
		return api.Create(ctx, harness.PodsKind, oneOfMany(burstName(prefix, i), node))
	}, running)
}

func burstName(prefix string, i int) string { return fmt.Sprintf("%s-%d", prefix, i) }

// each does something for every object of the burst, and measures until a watch has shown all of them as they are to be.
func each(ctx context.Context, api *client.Client, resource schema.GroupVersionResource,
	do func(context.Context, int) error, is func(event) bool) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	watch, err := openWatch(ctx, api, resource, url.Values{"labelSelector": {burstLabel}})
	if err != nil {
		return 0, err
	}
	defer watch.close()
	begun := time.Now()
	seen := make(chan error, 1)
	go func() { // ends with the watch
		done := map[string]bool{}
		seen <- watch.await(ctx, func(e event) bool {
			if is(e) {
				done[e.Object.Metadata.Name] = true
			}
			return len(done) == burstPods
		})
	}()
	var requests errgroup.Group
	requests.SetLimit(burstClients)
	for i := range burstPods {
		requests.Go(func() error { return do(ctx, i) })
	}
	err = requests.Wait()
	if err != nil {
		cancel() // the watch ends
	}
	if err = errors.Join(err, <-seen); err != nil {
		return 0, fmt.Errorf("%d %s at once: %w", burstPods, resource.Resource, err)
	}
	return time.Since(begun), nil
}

// oneOfMany is a pod on a given node whose process ends at once when it is asked to.
func oneOfMany(name, node string) *corev1.Pod {
	pod := whoami(name)
	pod.Labels = map[string]string{burstLabel: ""}
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node}
	pod.Spec.Containers[0].Args = []string{"-drain", "0s"}
	return pod
}
