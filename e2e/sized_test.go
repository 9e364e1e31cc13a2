package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	sizedNode = "agent-1"
	// sizedBytes is the size of the claims.
	sizedBytes = 32 << 20
)

// roomyAgents offer their whole disk, and evict no pod when it is full.
var roomyAgents = map[string]string{"eviction-hard": "memory.available<100Mi"}

// sizedRoom is a cluster whose only agent has a small disk.
type sizedRoom struct {
	*harness.Cluster
	disk *harness.Disk
}

// TestSizedVolumes does to volumes of the class sized what happens to them. The volume steady keeps its data through all parts.
func TestSizedVolumes(t *testing.T) {
	sideBySide(t, medium)
	room := newSizedRoom(t)
	room.create(t, "steady", "sized", "32Mi")
	awaitPod(t, room.Cluster, "steady")
	for _, part := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"full volume", room.fullVolume},
		{"refusals", room.refusals},
		{"full disk", room.fullDisk},
		{"power cut", room.powerCut},
		{"kill", room.kill},
	} {
		if !t.Run(part.name, part.run) {
			return
		}
	}
}

func newSizedRoom(t *testing.T) *sizedRoom {
	room := &sizedRoom{Cluster: ownCluster(t, harness.Size{Servers: 1, Agents: 1, AgentFlags: roomyAgents})}
	disks, err := room.MoveToDisks(within(t, bound), 512<<20, room.Agents()...)
	testkit.Must(t, err)
	room.disk = disks[0]
	return room
}

// create creates a claim and a pod of one name. The pod sleeps.
func (r *sizedRoom) create(t *testing.T, name, class, size string) {
	t.Helper()
	pod := harness.PodWithClaim(name, corev1.Container{Image: "holt.local/toolbox:1"})
	testkit.Must(t, r.API.Create(within(t, bound), harness.Claims, harness.Claim(name, class, size)))
	testkit.Must(t, r.API.Create(within(t, bound), harness.PodsKind, pod))
}

// folder waits until a claim is mounted for its pod.
func (r *sizedRoom) folder(t *testing.T, claim string) (folder string) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), "the claim is mounted", func(ctx context.Context) (err error) {
		folder, err = r.ClaimFolder(ctx, claim)
		return err
	}))
	return folder
}

func (r *sizedRoom) fullVolume(t *testing.T) {
	r.create(t, "greedy", "sized", "32Mi")
	awaitPod(t, r.Cluster, "greedy")
	// As the pod's own command, fill would be restarted, and empty its file while the test looks at the volume.
	out, err := r.Kubectl(within(t, bound), "exec", "greedy", "--", "toolbox", "fill", "/data/file", "64")
	if !strings.Contains(fmt.Sprint(out, err), "no space left on device") {
		t.Fatalf("a write of 64 MiB printed %q (%v), want no space left on device", out, err)
	}
	kubectl(t, r.Cluster, "exec", "steady", "--", "toolbox", "write", "/data/beside", "a full volume")

	size, free := diskSpace(t, r.folder(t, "greedy"))
	if size > sizedBytes || size < sizedBytes*3/4 || free > 1<<20 {
		t.Errorf("df shows %d of %d bytes as free, want a full volume of about %d", free, size, sizedBytes)
	}
	metric := fmt.Sprintf(`kubelet_volume_stats_capacity_bytes{namespace="default",persistentvolumeclaim="greedy"} %g`, float64(size))
	awaitOutput(t, r.Cluster, metric, "get", "--raw", "/api/v1/nodes/"+sizedNode+"/proxy/metrics")
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "holt status shows the size", func(ctx context.Context) error {
		out, _ := exec.CommandContext(ctx, programs.Holt, "status", "--kubeconfig", r.Local.Kubeconfig()).CombinedOutput() // it may report a problem
		if !regexp.MustCompile(`(?s)greedy.*bytes are in use.*64 MiB in total`).Match(out) {
			return fmt.Errorf("it prints:\n%s", out)
		}
		return nil
	}))
	kubectl(t, r.Cluster, "delete", "pod/greedy", "pvc/greedy")
	r.eraseFromTrash(t, "greedy")
	r.awaitOnlySteady(t)
}

func diskSpace(t *testing.T, folder string) (size, free int64) {
	t.Helper()
	var fs unix.Statfs_t
	testkit.Must(t, unix.Statfs(folder, &fs))
	return int64(fs.Blocks) * fs.Bsize, int64(fs.Bavail) * fs.Bsize
}

func (r *sizedRoom) refusals(t *testing.T) {
	r.create(t, "huge", "sized", "500Mi") // less than the disk, and more than is left beside steady
	r.create(t, "mirrored", "replicated", "32Mi")
	awaitOutput(t, r.Cluster, "cannot reserve 500Mi", "get", "events", "--field-selector=involvedObject.name=huge,reason=FailedScheduling")
	awaitOutput(t, r.Cluster, "no node can take", "get", "events", "--field-selector=involvedObject.name=mirrored,involvedObject.kind=PersistentVolumeClaim")
	if phases := kubectl(t, r.Cluster, "get", "pvc/huge", "pvc/mirrored", "-o=jsonpath={.items[*].status.phase}"); phases != "Pending Pending" {
		t.Errorf("the refused claims are %s", phases)
	}
	r.awaitOnlySteady(t)
	kubectl(t, r.Cluster, "delete", "pod/huge", "pvc/huge", "pod/mirrored", "pvc/mirrored")
}

// fullDisk writes to blocks that the volume has never used, after a trim that would have given them back to the disk.
func (r *sizedRoom) fullDisk(t *testing.T) {
	folder := r.folder(t, "steady")
	_ = exec.CommandContext(t.Context(), "fstrim", folder).Run() // the volume is meant to refuse it
	testkit.Must(t, r.disk.Fill())
	_, free := diskSpace(t, folder)
	file := filepath.Join(folder, "large")
	testkit.Must(t, appendSynced(file, strings.Repeat("x", int(free)-1<<20)))
	testkit.Must(t, errors.Join(os.Remove(file), r.disk.Empty()))
}

func (r *sizedRoom) powerCut(t *testing.T) {
	file := filepath.Join(r.folder(t, "steady"), "records")
	want := ""
	for n := range 300 {
		record := fmt.Sprintln("record", n)
		testkit.Must(t, appendSynced(file, record))
		want += record
	}
	testkit.Must(t, os.WriteFile(file+".unsynced", []byte("not synced"), 0o644))
	testkit.Must(t, r.disk.PowerCut(within(t, bound)))
	testkit.Must(t, r.disk.Mount(within(t, bound)))
	testkit.Must(t, r.Local.Start(within(t, bound), sizedNode))
	r.folder(t, "steady")
	if got, err := os.ReadFile(file); string(got) != want {
		t.Errorf("after the power cut, the volume has %d of %d synced bytes (%v)", len(got), len(want), err)
	}
	if got, _ := os.ReadFile(file + ".unsynced"); len(got) > 0 { // the file may be missing
		t.Log("an unsynced write has survived too, so this cut proves less")
	}
}

// kill ends the agent beside a mounted volume, which another pod leaves meanwhile. Package sized kills it at each failpoint.
func (r *sizedRoom) kill(t *testing.T) {
	r.create(t, "leaving", "sized", "32Mi")
	awaitPod(t, r.Cluster, "leaving")
	awaitPod(t, r.Cluster, "steady")
	testkit.Must(t, r.Local.KillProcess(within(t, bound), sizedNode))
	testkit.Must(t, appendSynced(filepath.Join(r.folder(t, "steady"), "alone"), "without an agent"))
	kubectl(t, r.Cluster, "delete", "pod/leaving", "pvc/leaving", "--force", "--wait=false")
	testkit.Must(t, r.Local.Start(within(t, bound), sizedNode))
	r.eraseFromTrash(t, "leaving")
	r.awaitOnlySteady(t)
	awaitOutput(t, r.Cluster, "without an agent", "exec", "steady", "--", "toolbox", "cat", "/data/alone")
}

func appendSynced(file, text string) error {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// eraseFromTrash waits until the data of a deleted claim is in the trash, and then empties the trash.
func (r *sizedRoom) eraseFromTrash(t *testing.T, claim string) {
	t.Helper()
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "the trash has "+claim, func(ctx context.Context) error {
		empty := exec.CommandContext(ctx, programs.Holt, "volume", "trash", "empty", "--yes", "--kubeconfig", r.Local.Kubeconfig())
		out, err := empty.CombinedOutput()
		if err != nil || !strings.Contains(string(out), "(PVC default/"+claim+")") {
			return fmt.Errorf("holt volume trash empty prints %q (%v)", out, err)
		}
		return nil
	}))
}

// awaitOnlySteady waits until no record, file, mount or loop device belongs to another volume than steady.
func (r *sizedRoom) awaitOnlySteady(t *testing.T) {
	t.Helper()
	steady := kubectl(t, r.Cluster, "get", "pvc/steady", "-o=jsonpath={.spec.volumeName}")
	volumeName := regexp.MustCompile(`(pvc|snapshot)-[0-9a-f-]{36}`)
	host := filepath.Dir(r.Local.DataDir(sizedNode))
	testkit.Must(t, harness.AwaitCommand(within(t, bound), "only the volume steady is left", func(ctx context.Context) error {
		objects, err := r.Kubectl(ctx, "get", "pv,volumecopies", "-o=name")
		if err != nil {
			return err
		}
		const list = `{ find "$0"; findmnt --list --output TARGET; losetup --list --output BACK-FILE; } | grep -F "$0"`
		paths, err := exec.CommandContext(ctx, "sh", "-c", list, host).Output()
		for line := range strings.Lines(objects + string(paths)) {
			if name := volumeName.FindString(line); name != "" && name != steady {
				return fmt.Errorf("there is %s", line)
			}
		}
		return err
	}))
}
