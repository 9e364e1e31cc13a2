package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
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
		took, err := b.runPod(ctx, whoami(fmt.Sprintf("pod-%d", i)))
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

func (b *bench) runPod(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	api := b.cluster.API
	watch, err := api.Stream(ctx, client.Request{
		Method: http.MethodGet, Path: client.Path(harness.PodsKind, namespace, "", ""),
		Query: url.Values{"watch": {"1"}, "fieldSelector": {"metadata.name=" + pod.Name}}.Encode(),
	})
	if err != nil {
		return 0, err
	}
	defer func() { _ = watch.Close() }()
	begun := time.Now()
	if err := api.Create(ctx, harness.PodsKind, pod); err != nil {
		return 0, err
	}
	events := json.NewDecoder(watch)
	if err := awaitEvent(events, running); err != nil {
		return 0, err
	}
	took := time.Since(begun)
	now := int64(0)
	if err := api.Delete(ctx, harness.PodsKind, namespace, pod.Name, metav1.DeleteOptions{GracePeriodSeconds: &now}); err != nil {
		return 0, err
	}
	return took, awaitEvent(events, deleted)
}

// event is what is read of a watch event of a pod or a claim.
type event struct {
	Type   string
	Object struct {
		Metadata struct{ Name string }
		Status   struct{ Phase string }
	}
}

func running(e event) bool { return e.Object.Status.Phase == string(corev1.PodRunning) }
func bound(e event) bool   { return e.Object.Status.Phase == string(corev1.ClaimBound) }
func deleted(e event) bool { return e.Type == "DELETED" }

// awaitEvent reads a watch until an event is the one.
func awaitEvent(events *json.Decoder, is func(event) bool) error {
	for {
		var e event
		if err := events.Decode(&e); err != nil {
			if errors.Is(err, io.EOF) {
				err = errors.New("the watch ended")
			}
			return err
		}
		if is(e) {
			return nil
		}
	}
}

func whoami(name string) *corev1.Pod {
	return &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "whoami", Image: whoamiImage}}},
	}
}
