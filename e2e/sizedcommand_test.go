package e2e

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// TestSizedVolumePages does what the manual says about growth, volume snapshots, clones and holt volume, with the class sized.
func TestSizedVolumePages(t *testing.T) {
	u := newVolumeUser(t)
	u.claim("data", "sized", "Filesystem")
	u.refused("head -c 4000000 plain.tar.gz | holt volume import data - --node agent-1", "truncated or damaged")
	volume := u.importAndMount()
	u.refused("holt volume export data data.tar", "export a VolumeSnapshot")
	u.typeLine("holt volume list | grep 'data *sized *agent-1 *64Mi *[0-9]*Mi *reader *Healthy'")
	u.run(u.example("volumes.md", "kubectl patch pvc data"))
	u.apply(u.example("volume-snapshots.md", "kind: VolumeSnapshot\n"))
	u.reads("agent-1") // on some machines, both steps wait for the pod's end
	u.typeLine("kubectl get pvc data -o jsonpath={.status.capacity.storage} | grep 96Mi")
	u.run("kubectl wait --for=jsonpath={.status.readyToUse}=true volumesnapshot/before-upgrade")
	u.restoreAndClone()

	u.interruptedImageMove(volume)
	u.moveToSecondAgent(volume)
	u.typeSection("Export a volume", "./greeting")
	u.claim("copy", "sized", "Filesystem")
	u.typeSection("Import a volume", "Imported")
	u.run("holt volume export copy - | cmp - data.tar")
	u.run("holt volume export --snapshot before-upgrade - | cmp - data.tar")
	u.run("mkdir out; tar -C out -xf data.tar; diff -r files out")
	u.blockVolume()

	// A retained volume moves also without its PersistentVolume.
	u.run("kubectl patch pv " + volume + ` -p '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}'`)
	u.run("kubectl delete pvc/data pv/" + volume)
	u.run("holt volume list", "it has no PersistentVolume", "holt volume discard "+volume)
	u.typeSection("Retire a machine", "Moved the volume "+volume, "no volume left")
	u.awaitOnly("agent-1", volume)
	u.run("kubectl delete volumesnapshot,pvc --all; holt volume discard --yes " + volume)
	u.typeLine(`test -z "$(kubectl get volumecopies,pv -o name)"`)
	u.typeLine("holt volume trash | grep '" + volume + ".* Trashed '")
	u.typeLine("holt volume trash | grep -c ' Trashed ' | grep -x 6") // each claim, but not the volume snapshot
	u.run("holt volume trash empty --yes")
	u.awaitOnly("", "*-*")
}

// example returns the first code of a page about workloads that has the text. Its sizes are made small.
func (u volumeUser) example(page, text string) string {
	u.t.Helper()
	content, err := os.ReadFile("../docs/workloads/" + page)
	testkit.Must(u.t, err)
	for i, block := range strings.Split(string(content), "```") {
		if _, code, _ := strings.Cut(block, "\n"); i%2 == 1 && strings.Contains(code, text) {
			return strings.NewReplacer("1Gi", "96Mi", "2Gi", "96Mi").Replace(strings.TrimSpace(code))
		}
	}
	u.t.Fatalf("%s has no example with %q", page, text)
	return ""
}

func (u volumeUser) restoreAndClone() {
	restore := u.example("volume-snapshots.md", "name: data-restored")
	clone, _, _ := strings.Cut(strings.Replace(restore, "data-restored", "clone", 1), "dataSource:")
	for claim, manifest := range map[string]string{"data-restored": restore, "clone": clone + "dataSource: {kind: PersistentVolumeClaim, name: data}"} {
		u.apply(manifest)
		u.pod(claim, "")
		u.run("kubectl wait --for=condition=Ready pod/reader --timeout=90s")
		u.run("kubectl exec reader -- /bin/toolbox write /v/only-in-the-copy x")
		u.reads("agent-1")
	}
}

// interruptedImageMove begins moves as the command does. It ends the command, and then each agent.
func (u volumeUser) interruptedImageMove(volume string) {
	begin := func(ctx context.Context) {
		stream, err := u.c.At("server-1").Stream(ctx, client.Request{Method: http.MethodPost, Query: "to=agent-2",
			Path: "/api/v1/nodes/agent-1/proxy/volumes/image/" + volume + "/send"})
		testkit.Must(u.t, err)
		u.t.Cleanup(func() { stream.Close() })
		u.run("kubectl patch volumecopies " + volume +
			` --type=json -p '[{"op": "add", "path": "/spec/copies/-", "value": {"node": "agent-2", "id": 2, "state": "Joining"}}]'`)
		u.typeLine("kubectl get volumecopies " + volume + " -o jsonpath={.spec.copies[1].size} | grep .")
	}
	ctx, killCommand := context.WithCancel(u.t.Context())
	defer killCommand()
	begin(ctx)
	u.run("holt volume list", "agent-2 is Joining")
	u.pod("data", "")
	killCommand()
	u.reads("agent-1")
	u.awaitOnly("agent-1", volume)

	begin(u.t.Context())
	for _, node := range []string{"agent-2", "agent-1"} {
		testkit.Must(u.t, errors.Join(u.c.Local.KillProcess(u.t.Context(), node), u.c.Local.Start(u.t.Context(), node)))
	}
	u.awaitOnly("agent-1", volume)
}

// blockVolume writes to the disk image in place of a pod, and follows these bytes through a move, an export and an import.
func (u volumeUser) blockVolume() {
	u.claim("disk", "sized", "Block")
	u.refused("holt volume import disk data.tar --node agent-1", "volumeMode Block")
	u.run("kubectl get pvc disk -o yaml >disk.yaml && ! grep volumes.holt.dev/incomplete disk.yaml")
	u.refused("echo garbage | holt volume import disk - --node agent-1", "not a tar archive") // this creates the volume
	u.run("kubectl annotate pvc disk volumes.holt.dev/incomplete-")
	image, err := os.OpenFile(u.c.Local.DataDir("agent-1")+"/diskimages/"+u.volumeOf("disk")+"/image", os.O_WRONLY, 0)
	testkit.Must(u.t, err)
	_, err = image.WriteAt([]byte("hello"), 40<<20)
	testkit.Must(u.t, errors.Join(err, image.Close()))
	u.run("holt volume move disk --to agent-2 && holt volume export disk disk.tar")
	u.claim("disk-copy", "sized", "Block")
	u.run("holt volume import disk-copy disk.tar --node agent-1")
	u.run("holt volume export disk-copy - | tar -xO | tr -d '\\0'", "hello")
}
