package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/testkit"
)

// volumeUser types the commands of holt volume.
type volumeUser struct {
	typedPage
	c *harness.Cluster
}

func (u volumeUser) run(command string, texts ...string) string {
	u.t.Helper()
	out, err := typeCommand(within(u.t, 2*bound), u.dir, command)
	if err != nil {
		u.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			u.t.Fatalf("%s does not print %q:\n%s", command, text, out)
		}
	}
	return strings.TrimSpace(out)
}

func (u volumeUser) refused(command, text string) {
	u.t.Helper()
	u.run("if "+command+" 2>&1; then exit 1; fi", text)
}

func (u volumeUser) apply(manifest string) {
	u.t.Helper()
	testkit.Must(u.t, os.WriteFile(filepath.Join(u.dir, "object.json"), []byte(manifest), 0o600))
	u.run("kubectl apply -f object.json")
}

func (u volumeUser) claim(name, class, mode string) {
	u.apply(fmt.Sprintf(`{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": %q}, "spec": {"storageClassName": %q,
		"volumeMode": %q, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}}}`, name, class, mode))
}

// pod creates the pod "reader", which keeps the claim mounted.
func (u volumeUser) pod(claim, node string) {
	u.apply(fmt.Sprintf(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "reader"}, "spec": {"nodeName": %q,
		"containers": [{"name": "c", "image": "holt.local/toolbox:1", "args": ["sleep"], "volumeMounts": [{"name": "v", "mountPath": "/v"}]}],
		"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": %q}}]}}`, node, claim))
}

// reads wants the pod "reader" to run on the node, and to see the imported file. It deletes the pod.
func (u volumeUser) reads(node string) {
	u.t.Helper()
	u.run("kubectl wait --for=condition=Ready pod/reader --timeout=90s")
	u.run("kubectl exec reader -- /bin/toolbox cat /v/greeting; kubectl get pod reader -o wide", "hello", node)
	u.run("kubectl delete pod reader")
}

func (u volumeUser) volumeOf(claim string) string {
	return u.run("kubectl get pvc " + claim + " -o jsonpath={.spec.volumeName}")
}

// awaitOnly waits until the node alone has files of the volume.
func (u volumeUser) awaitOnly(node, volume string) {
	u.t.Helper()
	testkit.Must(u.t, harness.Await(within(u.t, bound), "only "+node+" has the volume", func(context.Context) error {
		for _, h := range u.c.Agents() {
			copies, _ := filepath.Glob(filepath.Join(u.c.Local.DataDir(h.Name), "[vd]*", volume))
			work, _ := filepath.Glob(filepath.Join(u.c.Local.DataDir(h.Name), "volumes", ".transfers", "*"))
			if len(work) > 0 || (len(copies) > 0) != (h.Name == node) {
				return fmt.Errorf("%s has %v", h.Name, append(copies, work...))
			}
		}
		return nil
	}))
}

func newVolumeUser(t *testing.T) volumeUser {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2, AgentFlags: roomyAgents})
	u := volumeUser{openPage(t, c, "operate/move-volumes.md"), c}
	noise := make([]byte, 8<<20)
	rand.Read(noise)
	files := filepath.Join(u.dir, "files")
	testkit.Must(t, errors.Join(os.Mkdir(files, 0o755), os.WriteFile(files+"/greeting", []byte("hello"), 0o644), os.WriteFile(files+"/noise", noise, 0o644)))
	u.run("tar -C files -czf plain.tar.gz .")
	return u
}

// importAndMount fills the claim "data", and leaves the pod "reader" running on it.
func (u volumeUser) importAndMount() (volume string) {
	u.run("holt volume import data plain.tar.gz")
	u.refused("holt volume import data plain.tar.gz", "--overwrite")
	u.refused("head -c 4000000 plain.tar.gz | holt volume import data - --overwrite", "truncated or damaged")
	u.pod("data", "")
	u.run("kubectl wait --for=condition=Ready pod/reader --timeout=90s")
	u.refused("holt volume move data --to agent-2", "pod reader")
	return u.volumeOf("data")
}

func (u volumeUser) moveToSecondAgent(volume string) {
	u.typeSection("Move a volume", "Moved the claim default/data")
	u.awaitOnly("agent-2", volume)
	u.pod("data", "")
	u.reads("agent-2")
}

func TestVolumeCommand(t *testing.T) {
	u := newVolumeUser(t)
	u.claim("data", "local", "Filesystem")
	u.claim("copy", "local", "Filesystem")
	u.refused("holt volume import data plain.tar.gz", "--node")
	u.refused("head -c 4000000 plain.tar.gz | holt volume import data - --node agent-1", "truncated or damaged")
	u.pod("data", "")
	u.typeLine("kubectl get events | grep 'data. has an unfinished import'")
	u.run("kubectl delete pod reader")
	volume := u.importAndMount()
	u.refused("kubectl get --raw /api/v1/nodes/agent-1/proxy/volumes/folder/"+volume+"/export", "pod default/reader uses the volume")
	u.run("holt volume list -o json", `"pods":["reader"]`)
	u.reads("agent-1")

	u.interruptedMove(volume)
	u.typeSection("List volumes", "agent-1", "Healthy")
	u.moveToSecondAgent(volume)
	u.typeSection("Retire a machine", "no volume left")
	u.awaitOnly("agent-1", volume)
	u.typeSection("Export a volume", "./greeting")
	u.typeSection("Import a volume", "Imported")
	u.run("holt volume export copy - | cmp - data.tar")
	u.run("mkdir out; tar -C out -xf data.tar; diff -r files out")
	u.refused("holt volume promote data --node agent-1", "not replicated")
	u.run("kubectl delete node agent-1 --dry-run=server 2>&1", "(claim default/data) loses its data", "(claim default/copy) loses its data")
}

// interruptedMove begins moves as the command does, and never switches them.
func (u volumeUser) interruptedMove(volume string) {
	begin := func(ctx context.Context) {
		stream, err := u.c.At("server-1").Stream(ctx, client.Request{Method: http.MethodPost, Query: "to=agent-2",
			Path: "/api/v1/nodes/agent-1/proxy/volumes/folder/" + volume + "/send"})
		testkit.Must(u.t, err)
		u.t.Cleanup(func() { stream.Close() })
		in, err := transfer.NewReceiver(stream)
		testkit.Must(u.t, err)
		var archive bytes.Buffer
		_, err = archive.ReadFrom(in)
		testkit.Must(u.t, err)
		testkit.Must(u.t, u.c.At("server-1").Do(ctx, client.Request{Method: http.MethodPut, Query: "move=" + in.Info.Move, Body: archive.Bytes(),
			Path: "/api/v1/nodes/agent-2/proxy/volumes/folder/" + volume + "/receive"}, nil))
		u.run("holt volume list", "is moving to node agent-2")
	}
	ctx, killCommand := context.WithCancel(u.t.Context())
	defer killCommand()
	begin(ctx)
	u.pod("data", "agent-1")
	u.typeLine("kubectl get events | grep 'PVC data is locked for a move'")
	killCommand()
	u.reads("agent-1")

	begin(u.t.Context())
	for _, node := range []string{"agent-1", "agent-2"} {
		testkit.Must(u.t, errors.Join(u.c.Local.KillProcess(u.t.Context(), node), u.c.Local.Start(u.t.Context(), node)))
		u.typeLine("holt volume list | grep 'data .*Healthy *$'")
	}
	u.awaitOnly("agent-1", volume)
}
