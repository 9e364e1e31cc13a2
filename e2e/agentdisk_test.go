package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestFullDiskOfAnAgent checks that an operator can get all volumes off a node whose disk is full and stays full.
func TestFullDiskOfAnAgent(t *testing.T) {
	sideBySide(t, medium)
	const (
		full  = "agent-1"
		spare = "agent-2"
	)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2, AgentFlags: roomyAgents})
	disks, err := c.MoveToDisks(within(t, bound), 300<<20, c.Agents()[0])
	testkit.Must(t, err)
	volume := func(args ...string) string {
		return holt(t, append([]string{"volume", "--kubeconfig", c.Local.Kubeconfig()}, args...)...)
	}
	startPod := func(name, node string) {
		pod := harness.PodWithClaim(name, corev1.Container{Image: "holt.local/toolbox:1"})
		pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node}
		pod.Spec.TerminationGracePeriodSeconds = new(int64(1))
		scratch := corev1.Volume{Name: "scratch", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}
		pod.Spec.Volumes = append(pod.Spec.Volumes, scratch)
		main := &pod.Spec.Containers[0]
		main.VolumeMounts = append(main.VolumeMounts, corev1.VolumeMount{Name: scratch.Name, MountPath: "/scratch"})
		testkit.Must(t, c.API.Create(within(t, bound), harness.PodsKind, pod))
	}
	classes := []string{"local", "sized"}
	var claims []string
	for _, class := range classes {
		for _, name := range []string{class, class + "-doomed"} {
			testkit.Must(t, c.API.Create(within(t, bound), harness.Claims, harness.Claim(name, class, "32Mi")))
			startPod(name, full)
			claims = append(claims, name)
		}
	}
	for _, name := range claims {
		awaitPod(t, c, name)
		kubectl(t, c, "exec", name, "--", "toolbox", "write", "/data/file", "data of "+name)
	}

	testkit.Must(t, disks[0].Fill())
	keepFull(t, filepath.Join(c.Local.DataDir(full), "hog"))
	kubectl(t, c, "delete", "pod/local-doomed", "pod/sized-doomed", "--timeout=20s")

	// An agent that has just been upgraded does not find its shim on the disk either.
	testkit.Must(t, c.Local.KillProcess(within(t, bound), full))
	shims := filepath.Join(c.Local.DataDir(full), "bin")
	installed, err := os.ReadDir(shims)
	testkit.Must(t, err)
	for _, shim := range installed {
		testkit.Must(t, os.Rename(filepath.Join(shims, shim.Name()), filepath.Join(shims, "older-"+shim.Name())))
	}
	testkit.Must(t, c.Local.Start(within(t, bound), full))
	for _, name := range classes {
		awaitOutput(t, c, "data of "+name, "exec", name, "--", "toolbox", "cat", "/data/file")
	}
	testkit.Must(t, c.AwaitNode(within(t, bound), full, true))
	if restarts := kubectl(t, c, "get", "pods", "-o=jsonpath={..restartCount}"); restarts != "0 0" {
		t.Errorf("the restart counts are %q, want two pods that have kept running", restarts)
	}

	kubectl(t, c, "run", "late", "--image=holt.local/toolbox:1", `--overrides={"spec":{"nodeName":"`+full+`"}}`)
	awaitOutput(t, c, "no space left on device", "get", "events", "--field-selector=involvedObject.name=late,type=Warning")
	kubectl(t, c, "delete", "pod/late", "pod/local", "pod/sized", "--timeout=20s")

	for _, name := range classes {
		if archive := volume("export", name, "-"); !strings.Contains(archive, "data of "+name) {
			t.Errorf("the export of %s lacks its data", name)
		}
		volume("move", name, "--to", spare)
		startPod(name, spare)
	}
	for _, name := range classes {
		awaitOutput(t, c, "data of "+name, "exec", name, "--", "toolbox", "cat", "/data/file")
	}
	kubectl(t, c, "delete", "pvc/local-doomed", "pvc/sized-doomed", "--timeout=20s")
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "the deleted volumes are gone", func(ctx context.Context) error {
		left, err := c.Kubectl(ctx, "get", "pv", "-o=jsonpath={..claimRef.name}")
		if err == nil && strings.Contains(left, "doomed") {
			return errors.New("there are volumes for " + left)
		}
		return err
	}))
}

// keepFull appends to a file until the test ends, like a pod that takes all space as soon as it is freed.
func keepFull(t *testing.T, file string) {
	t.Helper()
	hog, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	testkit.Must(t, err)
	var writer sync.WaitGroup
	writer.Go(func() {
		block := make([]byte, 1024)
		for t.Context().Err() == nil {
			if _, err := hog.Write(block); err != nil {
				harness.Sleep(t.Context(), time.Millisecond)
			}
		}
	})
	t.Cleanup(func() {
		writer.Wait()
		testkit.Must(t, hog.Close())
	})
}
