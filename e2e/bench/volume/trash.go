package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

// volumesPerPod is also the smaller number of volumes that are deleted at once.
const volumesPerPod = 40

func (t *trial) trash(ctx context.Context) error {
	for range t.Rounds {
		for _, count := range []int{volumesPerPod, 10 * volumesPerPod} {
			if err := t.trashVolumes(ctx, count); err != nil {
				return fmt.Errorf("delete %d volumes: %w", count, err)
			}
		}
	}
	return nil
}

func (t *trial) trashVolumes(ctx context.Context, count int) error {
	for first := 0; first < count; first += volumesPerPod {
		if err := t.createVolumes(ctx, first); err != nil {
			return err
		}
	}
	agent := t.cluster.Agents()[0].PID
	cpuBefore, err := figures.CPU(agent)
	if err != nil {
		return err
	}
	deleteAll := client.Request{Method: http.MethodDelete, Path: client.Path(harness.Claims, namespace, "", "")}
	began := time.Now()
	if err := t.cluster.API.Do(ctx, deleteAll, nil); err != nil {
		return err
	}
	if err := t.awaitNoVolumes(ctx); err != nil {
		return err
	}
	t.table.AddTimes(fmt.Sprintf("%d deleted volumes, until all are in the trash", count), holt, time.Since(began))
	cpuAfter, err := figures.CPU(agent)
	if err != nil {
		return err
	}
	t.table.AddTimes(fmt.Sprintf("%d deleted volumes: CPU time of the agent", count), holt, cpuAfter-cpuBefore)

	began = time.Now()
	out, err := t.command(ctx, t.programs.Holt, "volume", "trash", "-o", "json")
	if err != nil {
		return err
	}
	t.table.AddTimes(fmt.Sprintf("%d deleted volumes: list of the trash", count), holt, time.Since(began))
	var listed struct{ Volumes []json.RawMessage }
	if err := json.Unmarshal([]byte(out), &listed); err != nil {
		return err
	}
	if len(listed.Volumes) != count {
		return fmt.Errorf("holt volume trash lists %d", len(listed.Volumes))
	}
	return t.commands(ctx, t.holt("volume", "trash", "empty", "--yes"))
}

// createVolumes has one pod mount the volumes, because a volume gets its directory only then.
func (t *trial) createVolumes(ctx context.Context, first int) error {
	pod := harness.PodWithClaim(fmt.Sprint("volume-", first), corev1.Container{Image: image})
	container := &pod.Spec.Containers[0]
	pod.Spec.Volumes = nil
	container.VolumeMounts = nil
	for i := range volumesPerPod {
		name := fmt.Sprint("volume-", first+i)
		claim := harness.Claim(name, "local", "1Mi")
		claim.Annotations = map[string]string{volumebackup.IncludeAnnotation: "false"}
		if err := t.cluster.API.Create(ctx, harness.Claims, claim); err != nil {
			return err
		}
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
		container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: "/" + name})
	}
	if err := t.startPod(ctx, pod); err != nil {
		return err
	}
	return t.commands(ctx, t.kubectl("delete", "pod", pod.Name))
}

// awaitNoVolumes asks for one volume only, so that the cost of waiting does not grow with their number.
func (t *trial) awaitNoVolumes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return harness.Await(ctx, "all PersistentVolumes are gone", func(ctx context.Context) error {
		var list metav1.PartialObjectMetadataList
		request := client.Request{Method: http.MethodGet, Path: client.Path(harness.Volumes, "", "", ""), Query: "limit=1"}
		if err := t.cluster.API.Do(ctx, request, &list); err != nil || len(list.Items) == 0 {
			return err
		}
		return fmt.Errorf("%s is left", list.Items[0].Name)
	})
}
