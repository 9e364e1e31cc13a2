package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/linux/mounts"
)

const (
	namespace = metav1.NamespaceDefault
	// claim is the name of the PVC, and of its idle pod.
	claim = "data"
	image = "holt.local/toolbox:1"
	// timeout bounds each wait for the cluster.
	timeout = 2 * time.Minute
)

// trial is one case on a cluster of one server and one agent.
type trial struct {
	*bench
	label   string
	cluster *harness.Cluster
	// dir is on the machine's own disk, and has the repositories of both sides.
	dir string
	// scratch is plain restic's directory on the agent's disk, and volume is the PVC's.
	scratch, volume string
	// resticPeak is the most memory that one restic has used, by column.
	resticPeak [2]int64
}

func (t *trial) location() string { return filepath.Join(t.dir, "holt") }

// start leaves a running pod with an empty volume.
func (t *trial) start(ctx context.Context, c benchCase) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	if err := t.startCluster(ctx, c.name); err != nil {
		return err
	}
	if err := t.moveAgentToDisk(ctx, c); err != nil {
		return err
	}
	if err := t.cluster.API.Create(ctx, harness.Claims, harness.Claim(claim, "local", "1Gi")); err != nil {
		return err
	}
	if err := t.startPod(ctx, harness.PodWithClaim(claim, corev1.Container{Image: image})); err != nil {
		return err
	}
	t.volume, err = t.cluster.ClaimFolder(ctx, claim)
	return err
}

func (t *trial) startCluster(ctx context.Context, suffix string) (err error) {
	if t.dir, err = os.MkdirTemp("", "holt-bench-backups-"); err != nil {
		return err
	}
	if err := os.Mkdir(t.location(), 0o700); err != nil {
		return err
	}
	// A long pause has to be measured, instead of failing the backup.
	flags := map[string]string{"backup-to": t.location(), "backup-verify-interval": "0", "backup-max-pause": "1m"}
	name := fmt.Sprintf("bench-%d-%s", os.Getpid(), suffix)
	t.cluster, err = harness.Up(ctx, t.programs, name, harness.Size{Servers: 1, Agents: 1, ServerFlags: flags}, nil)
	return err
}

// moveAgentToDisk puts the agent's data directory on a new file system. Removing the cluster unmounts it.
func (t *trial) moveAgentToDisk(ctx context.Context, c benchCase) error {
	local := t.cluster.Local
	agent := t.cluster.Agents()[0].Name
	data := local.DataDir(agent)
	disk := filepath.Join(local.Dir(), agent+".img")
	before := data + ".before"
	t.scratch = filepath.Join(data, "plain-restic")
	if err := local.Stop(ctx, agent); err != nil {
		return err
	}
	if err := mounts.Detach(ctx, filepath.Join(data, "kubelet")); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"truncate", "--size", fmt.Sprint(c.diskSize), disk},
		append(c.mkfs, disk),
		{"mv", data, before},
		{"mkdir", data},
		{"mount", "-o", "loop", disk, data},
		{"cp", "-a", before + "/.", data},
	} {
		if err := runCommand(exec.CommandContext(ctx, args[0], args[1:]...)); err != nil {
			return err
		}
	}
	return local.Start(ctx, agent)
}

func (t *trial) startPod(ctx context.Context, pod *corev1.Pod) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := t.cluster.API.Create(ctx, harness.PodsKind, pod); err != nil {
		return err
	}
	_, err := t.cluster.AwaitPods(ctx, namespace, "name="+pod.Name, 1, nil)
	return err
}

// startWriter runs this program in a second pod, so that a backup has to pause it.
func (t *trial) startWriter(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	pod := harness.PodWithClaim(claim, corev1.Container{Image: image, Command: []string{"/writer", writerArgument}})
	pod.Name = "writer"
	pod.Labels["name"] = pod.Name
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	program := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: self}}
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "program", VolumeSource: program})
	container := &pod.Spec.Containers[0]
	container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: "program", MountPath: "/writer", ReadOnly: true})
	container.SecurityContext = &corev1.SecurityContext{RunAsUser: new(int64(0))}
	return t.startPod(ctx, pod)
}

// remove also works if start has failed halfway.
func (t *trial) remove() (err error) {
	if t.cluster != nil {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		err = t.cluster.Down(ctx)
	}
	return errors.Join(err, os.RemoveAll(t.dir))
}

func runCommand(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}
