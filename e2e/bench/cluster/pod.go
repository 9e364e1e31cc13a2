package main

import (
	"context"
	"fmt"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
)

// podRuns is how many pods are started, one after the other. The first one's image may still have to be unpacked and
// does not count.
const podRuns = 30

// pod measures from the call that creates a pod until a watch shows that it runs.
func (b *bench) pod(ctx context.Context) error {
	if err := b.running(ctx); err != nil {
		return err
	}
	for i := range podRuns + 2 {
		took, err := runPod(ctx, b.cluster.API, whoami(fmt.Sprintf("pod-%d", i)), running)
		if err != nil {
			return err
		}
		if i >= 2 { // one for each node
			b.table.AddTimes("one pod, from create to Running", holt, took)
		}
	}
	alone, err := b.runc(ctx)
	b.table.AddTimes("runc run of the same container, without Holt", holt, alone...)
	return err
}

func runPod(ctx context.Context, api *client.Client, pod *corev1.Pod, hasStarted func(event) bool) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	watch, err := openWatch(ctx, api, harness.PodsKind, url.Values{"fieldSelector": {"metadata.name=" + pod.Name}})
	if err != nil {
		return 0, err
	}
	defer watch.close()
	begun := time.Now()
	if err := api.Create(ctx, harness.PodsKind, pod); err != nil {
		return 0, err
	}
	if err := watch.await(ctx, hasStarted); err != nil {
		return 0, fmt.Errorf("pod %s does not run: %w", pod.Name, err)
	}
	took := time.Since(begun)
	now := int64(0)
	if err := api.Delete(ctx, harness.PodsKind, namespace, pod.Name, metav1.DeleteOptions{GracePeriodSeconds: &now}); err != nil {
		return 0, err
	}
	return took, watch.await(ctx, deleted)
}

func whoami(name string) *corev1.Pod {
	return &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "whoami", Image: whoamiImage}}},
	}
}
