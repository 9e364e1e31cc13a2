package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/volume/inventory"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/testkit"
)

// recoveredClasses are the classes that every part tests. A part's claims are called CLASS-PART.
var recoveredClasses = []string{"local", "sized"}

// recoveredPods is the template of a pod that mounts the volumes local and sized. The volumes go in place of %[2]s.
const recoveredPods = `
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [%[2]s]
      containers:
      - name: main
        image: holt.local/toolbox:1
        args: [sleep]
        volumeMounts: [{name: local, mountPath: /local}, {name: sized, mountPath: /sized}]
`

const recoveredClaimTemplates = `  volumeClaimTemplates:
  - {metadata: {name: local}, spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}
  - {metadata: {name: sized}, spec: {storageClassName: sized, accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}
`

// recovery loses volumes in the ways that operators do, and follows Holt's advice to get them back.
type recovery struct {
	volumeUser
	// volumes has the volume that each claim got when it was filled.
	volumes map[string]string
}

// listedVolume is a row of holt volume list -o json.
type listedVolume struct {
	Volume, Claim, FormerClaim, Health, Command string
	Nodes                                       []string
}

func TestRecoverVolumes(t *testing.T) {
	sideBySide(t, medium)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2, AgentFlags: roomyAgents})
	r := recovery{volumeUser{openPage(t, c, "operate/move-volumes.md"), c}, map[string]string{}}
	for _, part := range []struct {
		name string
		run  func(recovery)
	}{
		{"deleted namespace", recovery.deletedNamespace},
		{"restore", recovery.restore},
		{"moved since the backup", recovery.moved},
		{"newer than the backup", recovery.newer},
		{"Pending in the backup", recovery.pending},
		{"deleted since the backup", recovery.deleted},
		{"snapshot as a volume", recovery.snapshotAsVolume},
		{"move onto other data", recovery.moveOntoOtherData},
		{"refill without a trash", recovery.refill},
		{"disk under another node name", recovery.otherNodeName},
	} {
		passed := t.Run(part.name, func(t *testing.T) {
			r.t = t
			part.run(r)
		})
		if !passed {
			return
		}
	}
}

// forClasses runs a command for each class, in which CLASS stands for the class.
func (r recovery) forClasses(command string, texts ...string) {
	r.t.Helper()
	for _, class := range recoveredClasses {
		r.run(strings.ReplaceAll(command, "CLASS", class), texts...)
	}
}

func (r recovery) createClaims(part string) {
	for _, class := range recoveredClasses {
		testkit.Must(r.t, r.c.API.Create(within(r.t, bound), harness.Claims, harness.Claim(class+"-"+part, class, "32Mi")))
	}
}

// fill gives the part's claims a file that has the part's name as its content.
func (r recovery) fill(part, node string) {
	r.run("printf " + part + " >note; tar -cf " + part + ".tar ./note")
	r.forClasses("holt volume import CLASS-" + part + " " + part + ".tar --node " + node)
	for _, class := range recoveredClasses {
		r.volumes[class+"-"+part] = r.volumeOf(class + "-" + part)
		r.awaitLabel(node, class, r.volumes[class+"-"+part], class+"-"+part)
	}
}

// awaitLabel waits until the node has noted on its disk that the volume belongs to the claim. An agent does that shortly after
// it sees the record, so a restore that follows within milliseconds would leave data whose claim nobody knows.
func (r recovery) awaitLabel(node, class, volume, claim string) {
	r.t.Helper()
	kind := transfer.Directory
	if class == "sized" {
		kind = transfer.Image
	}
	testkit.Must(r.t, harness.AwaitCommand(within(r.t, bound), volume+" has a label", func(context.Context) error {
		note, _ := inventory.ReadNote(kind, r.volumeDir(node, class, volume))
		if !strings.Contains(note.Text, "default/"+claim) {
			return fmt.Errorf("the label says %q", note.Text)
		}
		return nil
	}))
}

// wantFilled checks that the part's claims have the file from fill.
func (r recovery) wantFilled(part string) {
	r.t.Helper()
	for _, class := range recoveredClasses {
		r.typeLine(fmt.Sprintf(`test "$(holt volume export %s-%s - | tar -xO ./note)" = %[2]s`, class, part))
	}
}

// deploy starts a Deployment on the part's claims.
func (r recovery) deploy(part string) {
	volumes := fmt.Sprintf("{name: local, persistentVolumeClaim: {claimName: local-%s}}, "+
		"{name: sized, persistentVolumeClaim: {claimName: sized-%[1]s}}", part)
	r.apply("apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: " + part + "}\nspec:" + fmt.Sprintf(recoveredPods, part, volumes))
}

// wantServed waits until the part's pod runs on the node, and reads the file from fill.
func (r recovery) wantServed(part, node string) {
	r.t.Helper()
	for _, class := range recoveredClasses {
		r.typeLine(fmt.Sprintf(`test "$(kubectl exec deployment/%s -- toolbox cat /%s/note)" = %[1]s`, part, class))
	}
	r.run("kubectl get pods -l app="+part+" -o wide", node)
}

// awaitRow waits until holt volume list shows the volume with this health and a command, if it needs one.
func (r recovery) awaitRow(volume, health string) (row listedVolume) {
	r.t.Helper()
	testkit.Must(r.t, harness.AwaitCommand(within(r.t, bound), volume+" is "+health, func(ctx context.Context) error {
		out, err := typeCommand(ctx, r.dir, "holt volume list -o json 2>/dev/null")
		if err != nil {
			return err
		}
		var rows []listedVolume
		if err := json.Unmarshal([]byte(out), &rows); err != nil {
			return err
		}
		i := slices.IndexFunc(rows, func(row listedVolume) bool {
			return row.Volume == volume && row.Health == health && (health == "Healthy" || row.Command != "")
		})
		if i < 0 {
			return fmt.Errorf("the list is %s", out)
		}
		row = rows[i]
		return nil
	}))
	return row
}

// followAdvice runs the command that holt volume list shows for each of the part's volumes, once that has this health.
func (r recovery) followAdvice(part, health string) {
	r.t.Helper()
	for _, class := range recoveredClasses {
		volume := r.volumes[class+"-"+part]
		r.awaitRow(volume, "Unclaimed") // before that, an Unavailable volume is advised to be filled from an archive
		r.run(r.awaitRow(volume, health).Command, "now uses volume "+volume)
		r.awaitRow(volume, "Healthy")
	}
}

// path returns the directory in which a node keeps the data of a claim that was filled.
func (r recovery) path(node, class, part string) string {
	return r.volumeDir(node, class, r.volumes[class+"-"+part])
}

func (r recovery) volumeDir(node, class, volume string) string {
	parent := "volumes"
	if class == "sized" {
		parent = copies.DirName
	}
	return filepath.Join(r.c.Local.DataDir(node), parent, volume)
}

func (r recovery) deletedNamespace() {
	install := func() {
		r.run("kubectl create namespace shop")
		r.apply("apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: db, namespace: shop}\nspec:" +
			fmt.Sprintf(recoveredPods, "db", "") + recoveredClaimTemplates)
		r.run("kubectl rollout status -n shop statefulset/db --timeout=60s")
	}
	volumeOf := func(class string) string { return r.volumeOf("-n shop " + class + "-db-0") }
	install()
	r.forClasses("kubectl exec -n shop db-0 -- toolbox write /CLASS/note orders")
	deleted := map[string]string{"local": volumeOf("local"), "sized": volumeOf("sized")}
	r.run("kubectl delete namespace shop")
	for _, volume := range deleted {
		r.awaitRow(volume, "Trashed")
	}

	install()
	r.run("holt kubeconfig --user ann --role admin -n shop --file ann.kubeconfig")
	for _, volume := range deleted {
		adopt := r.awaitRow(volume, "Trashed").Command
		r.refused(adopt+" --kubeconfig ann.kubeconfig", "Ask a cluster administrator")
		r.refused(strings.TrimSuffix(adopt, " --replace"), "pass --replace")
		r.refused(adopt, "stop the pod first")
	}
	r.run("kubectl scale -n shop statefulset/db --replicas=0; kubectl wait -n shop pod/db-0 --for=delete")
	for class, volume := range deleted {
		empty := volumeOf(class)
		r.run(r.awaitRow(volume, "Trashed").Command, "holt volume discard "+empty)
		r.run("holt volume discard " + empty + " --yes")
		r.awaitRow(empty, "Trashed")
	}
	r.run("kubectl scale -n shop statefulset/db --replicas=1; kubectl rollout status -n shop statefulset/db --timeout=60s")
	r.forClasses("kubectl exec -n shop db-0 -- toolbox cat /CLASS/note", "orders")
}

// restore changes volumes after a backup, and restores it. The next four parts deal with the result.
func (r recovery) restore() {
	for _, part := range []string{"moved", "pending", "deleted"} {
		r.createClaims(part)
	}
	r.fill("moved", "agent-1")
	r.fill("deleted", "agent-2")
	r.deploy("moved")
	r.wantServed("moved", "agent-1")
	r.run("holt snapshot save backup")

	r.run("kubectl delete deployment moved --cascade=foreground")
	r.forClasses("holt volume move CLASS-moved --to agent-2")
	r.fill("pending", "agent-1")
	r.createClaims("newer")
	r.fill("newer", "agent-1")
	r.run("kubectl delete pvc local-deleted sized-deleted")
	for _, class := range recoveredClasses {
		r.awaitRow(r.volumes[class+"-deleted"], "Trashed")
		r.awaitOnly("agent-2", r.volumes[class+"-moved"])
	}
	r.run("holt snapshot restore backup --yes")
}

func (r recovery) moved() {
	for _, class := range recoveredClasses {
		r.awaitRow(r.volumes[class+"-moved"], "Unavailable")
	}
	r.typeLine("kubectl get events --field-selector reason=FailedMount | grep pod/moved")
	r.refused("kubectl exec deployment/moved -- toolbox id", "")
	for _, class := range recoveredClasses {
		r.awaitOnly("agent-2", r.volumes[class+"-moved"]) // agent-1 has not created an empty one
	}
	r.followAdvice("moved", "Unavailable")
	r.wantServed("moved", "agent-2")
}

func (r recovery) newer() {
	r.followAdvice("newer", "Unclaimed")
	r.wantFilled("newer")
}

func (r recovery) pending() {
	r.deploy("pending")
	for _, class := range recoveredClasses {
		volume := r.volumes[class+"-pending"]
		r.typeLine("kubectl get events --field-selector reason=ProvisioningBlocked | grep 'holt volume adopt " + volume + "'")
		r.refused("kubectl get pv "+volume, "NotFound")
	}
	r.followAdvice("pending", "Unclaimed")
	r.wantServed("pending", "agent-1")
}

func (r recovery) deleted() {
	r.run("holt volume trash empty --yes", "Erased 2 of 2") // the volumes that the first part has discarded
	for _, class := range recoveredClasses {
		r.awaitRow(r.volumes[class+"-deleted"], "Healthy")
	}
	r.wantFilled("deleted")
}

// snapshotAsVolume adopts the data of a volume snapshot, and then restores a backup that has the snapshot.
func (r recovery) snapshotAsVolume() {
	r.run("holt snapshot save without.holt")
	r.apply("apiVersion: snapshot.storage.k8s.io/v1\nkind: VolumeSnapshot\nmetadata: {name: taken}\n" +
		"spec: {source: {persistentVolumeClaimName: sized-deleted}}")
	r.run("kubectl wait --for=jsonpath={.status.readyToUse}=true volumesnapshot/taken")
	snapshot := "snapshot-" + strings.TrimSpace(r.run("kubectl get volumesnapshot taken -o jsonpath={.metadata.uid}"))
	r.run("holt snapshot save with.holt; holt snapshot restore without.holt --yes")
	r.awaitRow(snapshot, "Unclaimed")
	r.run("holt volume adopt "+snapshot+" from-snapshot", "now uses volume pvc-"+snapshot)
	r.awaitLabel("agent-2", "sized", "pvc-"+snapshot, "from-snapshot")

	r.run("holt snapshot restore with.holt --yes", "Orphaned", "Back without their data")
	r.run(r.awaitRow("pvc-"+snapshot, "Unclaimed").Command)
	r.run("kubectl delete volumesnapshot taken")
	r.typeLine(`test "$(holt volume export from-snapshot - | tar -xO ./note)" = deleted`)
}

func (r recovery) moveOntoOtherData() {
	for _, class := range recoveredClasses {
		target := r.path("agent-2", class, "newer")
		r.run(fmt.Sprintf("cp -a %s %s/copy; mv %[2]s/copy %s", r.path("agent-1", class, "newer"), r.c.Local.DataDir("agent-2"), target))
	}
	for _, class := range recoveredClasses {
		volume := r.volumes[class+"-newer"]
		move := "holt volume move " + class + "-newer --to agent-2"
		r.awaitRow(volume, "Unclaimed")
		r.refused(move, "does not overwrite data")
		r.refused("holt volume discard "+volume+" --node agent-2", "pass --yes")
		r.run("holt volume discard "+volume+" --node agent-2 --yes", "moves to the trash")
		empty := "holt volume trash empty " + volume + " --node agent-2"
		r.refused(move, empty)
		r.run(empty+" --yes", "Erased 1 of 1")
		r.run(move)
	}
	r.wantFilled("newer")
}

// refill restores a backup whose volumes have been erased since.
func (r recovery) refill() {
	r.run("holt volume trash off; holt snapshot save second-backup; kubectl delete pvc local-deleted sized-deleted")
	for _, class := range recoveredClasses {
		r.awaitOnly("", r.volumes[class+"-deleted"])
	}
	r.run("holt snapshot restore second-backup --yes")
	for _, class := range recoveredClasses {
		command := r.awaitRow(r.volumes[class+"-deleted"], "Unavailable").Command
		r.run(strings.Replace(command, "FILE", "deleted.tar", 1), "needs a new volume", "Imported")
	}
	r.wantFilled("deleted")
}

// otherNodeName gives agent-1 the volumes of agent-2, which is how the cluster sees a machine that joins under a new name.
func (r recovery) otherNodeName() {
	testkit.Must(r.t, r.c.Local.Kill(within(r.t, bound), "agent-2"))
	testkit.Must(r.t, r.c.Local.KillProcess(within(r.t, bound), "agent-1"))
	for _, class := range recoveredClasses {
		testkit.Must(r.t, os.Rename(r.path("agent-2", class, "moved"), r.path("agent-1", class, "moved")))
	}
	testkit.Must(r.t, r.c.Local.Start(within(r.t, bound), "agent-1"))
	r.run("kubectl delete node agent-2")
	r.followAdvice("moved", "Unavailable")
	r.wantServed("moved", "agent-1")
}
