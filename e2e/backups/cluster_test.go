package backups

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

const (
	// namePrefix begins the names of this package's clusters.
	namePrefix = "backups-"
	// bound is how long one step may take on a busy machine. restic would respect a stale lock for half an hour.
	bound = 2 * time.Minute
)

var clusterCount atomic.Int32

func TestMain(m *testing.M) {
	// The servers inherit this, and must reach MinIO directly.
	if err := os.Setenv("NO_PROXY", "*"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// cluster is a local cluster that is removed when its test ends.
type cluster struct{ *harness.Cluster }

func startCluster(t *testing.T, programs harness.Programs, size harness.Size, images ...ociarchive.Spec) cluster {
	t.Helper()
	testkit.Must(t, harness.RemoveLeftovers(within(t), namePrefix))
	programs.Images = t.TempDir()
	for i, image := range images {
		testkit.Must(t, debianimage.Refresh(filepath.Join(programs.Images, fmt.Sprintf("%d.tar", i)), image))
	}
	name := fmt.Sprintf("%s%d-%03d", namePrefix, os.Getpid(), clusterCount.Add(1))
	c, err := harness.Up(t.Context(), programs, name, size, nil)
	testkit.Must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			printLogs(t, c)
		}
		if err := c.Down(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return cluster{c}
}

func printLogs(t *testing.T, c *harness.Cluster) {
	const tail = 4 << 10
	for _, host := range append(c.Servers(), c.Agents()...) {
		log, err := os.ReadFile(c.Local.LogFile(host.Name))
		if err != nil {
			t.Log(err)
			continue
		}
		t.Logf("the end of %s's log:\n%s", host.Name, log[max(0, len(log)-tail):])
	}
}

// within returns a context for one step.
func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), bound)
	t.Cleanup(cancel)
	return ctx
}

// run returns a program's standard output. The error includes all of its output.
func run(ctx context.Context, env []string, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), env...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s %s: %w: %s%s", filepath.Base(program), strings.Join(args, " "), err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

func (c cluster) holt(ctx context.Context, args ...string) (string, error) {
	return run(ctx, []string{"KUBECONFIG=" + c.Local.Kubeconfig(), harness.RareCollections}, c.Programs().Holt, args...)
}

// namespace has the operations on the claims and pods of one namespace.
type namespace struct {
	cluster
	name string
}

func (c cluster) newNamespace(t *testing.T, name string) namespace {
	t.Helper()
	testkit.Must(t, c.NewNamespace(within(t), name))
	return namespace{c, name}
}

// volume runs a subcommand of holt volume.
func (n namespace) volume(ctx context.Context, args ...string) (string, error) {
	return n.holt(ctx, append([]string{"volume", "-n", n.name}, args...)...)
}

// backupsFrom runs holt volume backup or holt volume backups, and returns the backups of the claim, the newest first.
func (n namespace) backupsFrom(t *testing.T, subcommand, claim string) []holtapi.VolumeBackup {
	t.Helper()
	out, err := n.volume(within(t), subcommand, claim, "-o", "json")
	testkit.Must(t, err)
	var claims []holtapi.BackedUpClaim
	testkit.Must(t, json.Unmarshal([]byte(out), &claims))
	for _, listed := range claims {
		if listed.Name == claim && len(listed.Backups) > 0 {
			return listed.Backups
		}
	}
	t.Fatalf("holt volume %s shows no backup of %s: %s", subcommand, claim, out)
	return nil
}

func (n namespace) createClaim(t *testing.T, claim *corev1.PersistentVolumeClaim) {
	t.Helper()
	claim.Namespace = n.name
	testkit.Must(t, n.API.Create(within(t), harness.Claims, claim))
}

// newPod returns a pod that runs each script in a container of its own, and is never restarted. mounts maps the names of
// directories below / to claims.
func (n namespace) newPod(name, image string, mounts map[string]string, scripts ...string) *corev1.Pod {
	pod := &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Namespace: n.name, Name: name, Labels: map[string]string{"name": name}},
		Spec:       corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, TerminationGracePeriodSeconds: new(int64(1))},
	}
	var volumeMounts []corev1.VolumeMount
	for dir, claim := range mounts {
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: dir, VolumeSource: source})
		volumeMounts = append(volumeMounts, corev1.VolumeMount{Name: dir, MountPath: "/" + dir})
	}
	for i, script := range scripts {
		pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{
			Name: fmt.Sprintf("script-%d", i), Image: image, Command: []string{"/bin/sh", "-ec", script}, VolumeMounts: volumeMounts,
		})
	}
	return pod
}

// startPod returns the result of lives once the pod is running.
func (n namespace) startPod(t *testing.T, pod *corev1.Pod) string {
	t.Helper()
	testkit.Must(t, n.API.Create(within(t), harness.PodsKind, pod))
	return n.lives(t, pod.Name)
}

// lives waits until a pod is ready, and returns a text that changes if one of its containers restarts.
func (n namespace) lives(t *testing.T, pod string) string {
	t.Helper()
	pods, err := n.AwaitPods(within(t), n.name, "name="+pod, 1, nil)
	testkit.Must(t, err)
	return strings.Join(harness.Lives(pods), ", ")
}

// exec runs a script in the first container of a pod.
func (n namespace) exec(ctx context.Context, pod, script string) (string, error) {
	return n.Kubectl(ctx, "exec", "-n", n.name, pod, "-c", "script-0", "--", "/bin/sh", "-ec", script)
}

// runPod runs a pod with one container to its end, deletes it, and returns its log. The pod must succeed.
func (n namespace) runPod(t *testing.T, pod *corev1.Pod) string {
	t.Helper()
	ctx := within(t)
	testkit.Must(t, n.API.Create(ctx, harness.PodsKind, pod))
	testkit.Must(t, harness.Await(ctx, "pod "+pod.Name+" has exited", func(ctx context.Context) error {
		if err := n.API.Get(ctx, harness.PodsKind, n.name, pod.Name, pod); err != nil {
			return err
		}
		if pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed {
			return fmt.Errorf("%s", harness.Describe([]corev1.Pod{*pod}))
		}
		return nil
	}))
	log, err := n.API.Fetch(ctx, client.Path(harness.PodsKind, n.name, pod.Name, "log"))
	testkit.Must(t, err)
	if pod.Status.Phase == corev1.PodFailed {
		t.Fatalf("pod %s has failed:\n%s", pod.Name, log)
	}
	n.delete(t, harness.PodsKind, pod.Name)
	return string(log)
}

func (n namespace) delete(t *testing.T, resource schema.GroupVersionResource, name string) {
	t.Helper()
	testkit.Must(t, n.API.Delete(within(t), resource, n.name, name, metav1.DeleteOptions{}))
}

// stopPod deletes a pod, and waits until it is gone.
func (n namespace) stopPod(t *testing.T, name string) {
	t.Helper()
	n.delete(t, harness.PodsKind, name)
	testkit.Must(t, harness.Await(within(t), "pod "+name+" is gone", func(ctx context.Context) error {
		err := n.API.Get(ctx, harness.PodsKind, n.name, name, &corev1.Pod{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		return errors.Join(errors.New("it may still exist"), err)
	}))
}
