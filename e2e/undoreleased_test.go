package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// releasedClaim takes a namespace, a name, a class and a node.
const releasedClaim = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {namespace: %s, name: %s, annotations: {volume.kubernetes.io/selected-node: %[4]s}}
spec: {storageClassName: %[3]s, accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
`

// releasedApp takes a namespace, the name of a claim, and an image.
const releasedApp = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {namespace: %s, name: %s}
spec:
  selector: {matchLabels: {app: %[2]s}}
  template:
    metadata: {labels: {app: %[2]s}}
    spec:
      containers: [{name: app, image: %[3]q, args: [sleep], volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: %[2]s}}]
`

// releasedUser has this build as holt, and the release as old-holt. Each claim has a file with a note, and an app of the same name.
type releasedUser struct{ volumeUser }

// TestUndoReleased gives this build the backups, the trash and the export of the keys that the newest release has written.
func TestUndoReleased(t *testing.T) {
	testkit.Gate(t, "e2e-undo")
	sideBySide(t, long)
	// untouched is a copy of the location from before the upgrade.
	untouched := t.TempDir()
	keys := filepath.Join(t.TempDir(), "keyring.json")
	t.Run("upgrade", func(t *testing.T) {
		released := programs
		released.Holt = releasedBinary(t, newestRelease)
		location := t.TempDir()
		flags := map[string]string{"backup-to": location}
		size := harness.Size{Servers: 3, Agents: 1, Combined: true, AgentFlags: roomyAgents, ServerFlags: flags}
		u := newReleasedUser(t, ownClusterOf(t, released, size))
		u.say(fmt.Sprintf("export LOCATION=%q; ln -s %q keyring.json", location, keys))
		u.fill()
		u.say(fmt.Sprintf("old-holt keys export >keyring.json; cp -a $LOCATION/. %q", untouched))

		rolling := &upgrade{t: t, cluster: u.c}
		rolling.upgradeWithPause(func(upgraded []string) { u.useMixedVersions(rolling, upgraded) })
		u.typeLine("holt namespace backup default")

		u.step("lost node", releasedUser.restoreLostNode)
		u.step("claims", releasedUser.restoreClaims)
		u.step("namespaces", releasedUser.restoreNamespaces)
		u.step("released binary", func(u releasedUser) { u.useReleasedCommands("old-holt") })
		u.step("released commands", func(u releasedUser) { u.useReleasedCommands("holt") })
		u.step("stock restic", releasedUser.readWithStockRestic)
		u.say("holt snapshot drill $LOCATION --keyring keyring.json --servers 1", "The drill passed")
	})
	if _, err := os.Stat(keys); err != nil {
		return
	}
	t.Run("full recovery", func(t *testing.T) {
		drill := holt(t, "snapshot", "drill", untouched, "--keyring", keys, "--servers", "1")
		t.Log(drill)
		if !strings.Contains(drill, "The drill passed") || !strings.Contains(drill, "6 of 6 backups of volumes are intact") {
			t.Error("the drill has not read all volumes")
		}
		flags := map[string]string{"backup-to": untouched, "restore": keys}
		size := harness.Size{Servers: 1, Agents: 1, NumberOffset: newHostNumbers, AgentFlags: roomyAgents, ServerFlags: flags}
		u := newReleasedUser(t, ownCluster(t, size))
		u.typeLine("kubectl annotate pvc --all -n shop volumes.holt.dev/wait-for-nodes-")
		u.wantNote("shop", "files", "backed up")
		u.wantNote("shop", "image", "backed up")
		u.say("holt namespace backup shop", "Complete")
	})
}

func newReleasedUser(t *testing.T, c *harness.Cluster) releasedUser {
	u := releasedUser{volumeUser{openPage(t, c, "reference/backups.md"), c}}
	testkit.Must(t, os.Symlink(releasedBinary(t, newestRelease), filepath.Join(u.dir, "old-holt")))
	testkit.Must(t, os.Symlink(filepath.Join(filepath.Dir(programs.Holt), "restic"), filepath.Join(u.dir, "restic")))
	return u
}

// step runs a subtest.
func (u releasedUser) step(name string, run func(releasedUser)) {
	u.t.Run(name, func(t *testing.T) {
		inSubtest := u
		inSubtest.t = t
		run(inSubtest)
	})
}

// fill leaves a newer note in each volume than its backup has, so that every restore shows where its data came from.
func (u releasedUser) fill() {
	claims := []struct{ namespace, name, class, node string }{
		{"shop", "files", "local", "agent-1"},
		{"shop", "image", "sized", "agent-1"},
		{"shop", "deleted", "local", "server-1"},
		{"gone", "trashed", "sized", "server-2"},
		{"gone", "erased", "local", "server-2"},
		{"mixed", "data", "local", "server-3"},
	}
	u.say("for name in shop gone mixed; do kubectl create namespace $name; done")
	u.say("old-holt push -n shop " + filepath.Join(programs.Images, "toolbox.tar"))
	for _, claim := range claims {
		u.apply(fmt.Sprintf(releasedClaim, claim.namespace, claim.name, claim.class, claim.node))
		u.startApp(claim.namespace, claim.name)
	}
	for _, claim := range claims {
		u.writeNote(claim.namespace, claim.name, "backed up")
	}
	u.say("old-holt volume backup -A")
	for _, claim := range claims {
		u.writeNote(claim.namespace, claim.name, "newest")
	}
	erased := u.volumeOf("erased -n gone")
	u.say("kubectl delete -n shop statefulset/deleted pvc/deleted; kubectl delete namespace gone")
	u.awaitTrash("old-holt", "deleted", "trashed", "erased")
	u.say("old-holt volume trash empty --yes " + erased)
	// Otherwise this build would back up the volumes before the test has restored the release's backups.
	u.say("kubectl annotate namespace shop volumes.holt.dev/backup-interval=never")
}

// useMixedVersions asks an old and a new server, while each of them leads. It then deletes a namespace.
func (u releasedUser) useMixedVersions(rolling *upgrade, upgraded []string) {
	var pair []string
	for _, server := range u.c.Servers() {
		if server.Name == upgraded[0] || !slices.Contains(upgraded, server.Name) {
			pair = append(pair, server.Name)
			testkit.Must(u.t, u.c.WriteKubeconfig(filepath.Join(u.dir, server.Name), harness.URL(server), "default"))
		}
	}
	rolling.awaitSupportAnnotations(upgraded[1])
	for _, leader := range pair {
		rolling.makeLeader(upgraded[0], leader)
		for _, server := range pair {
			for _, command := range []string{"backup shop", "restore shop --into copy --yes"} {
				u.rejectedSoon("holt namespace "+command+" --kubeconfig "+server, "too old")
			}
		}
	}
	u.rejectedSoon("holt keys export --new-recovery-key never.json", "until all of its servers are upgraded")
	u.say("kubectl delete namespace mixed --timeout=90s")
}

func (u releasedUser) restoreClaims() {
	u.say("holt volume restore image -n shop --to image-copy --backup "+u.oldestBackup("image"), "Restored and verified")
	u.startApp("shop", "image-copy")
	u.wantNote("shop", "image-copy", "backed up")

	u.say(`$(holt volume list 2>&1 | grep -o 'holt volume adopt [^ ]* deleted -n shop.*')`)
	u.startApp("shop", "deleted")
	u.wantNote("shop", "deleted", "newest")

	u.stopApp("deleted")
	u.say("holt volume restore deleted -n shop --in-place --yes --backup "+u.oldestBackup("deleted"), "Took the recovery point")
	u.startApp("shop", "deleted")
	u.wantNote("shop", "deleted", "backed up")
}

// restoreNamespaces runs the commands that holt namespace restore prints for the namespaces whose objects nobody has saved.
func (u releasedUser) restoreNamespaces() {
	u.awaitTrash("holt", "trashed", "data")
	for _, namespace := range []string{"gone", "mixed"} {
		u.say("if holt namespace restore "+namespace+" --yes 2>steps; then exit 1; fi; cat steps", "objects were not saved")
		u.say("grep '^  ' steps | bash -ex")
	}
	for _, claim := range []struct{ namespace, name, note string }{
		{"gone", "trashed", "newest"}, {"gone", "erased", "backed up"}, {"mixed", "data", "newest"},
	} {
		u.startApp(claim.namespace, claim.name)
		u.wantNote(claim.namespace, claim.name, claim.note)
	}

	// From now on, the namespace comes back whole, with the volume that the release has created.
	u.say("kubectl delete namespace mixed --wait=false; holt namespace restore mixed --yes")
	u.wantNote("mixed", "data", "newest")
}

func (u releasedUser) restoreLostNode() {
	testkit.Must(u.t, u.c.Local.Kill(within(u.t, bound), "agent-1"))
	u.say("kubectl delete node agent-1; holt volume restore --all --from agent-1 --yes", "shop/files", "shop/image")
	u.wantNote("shop", "files", "backed up")
	u.wantNote("shop", "image", "backed up")
	u.say("kubectl annotate namespace shop volumes.holt.dev/backup-interval-")
}

// useReleasedCommands runs the release's commands for backups and the trash, with either binary.
func (u releasedUser) useReleasedCommands(program string) {
	run := func(arguments string, texts ...string) {
		u.t.Helper()
		u.say(program+" "+arguments, texts...)
	}
	copied := program + "-copy"
	u.writeNote("shop", "files", "saved by "+program)
	run("volume backup files -n shop", "files")
	run("volume backup --all -n gone", "trashed", "erased")
	run("volume backups -A", "Protected")
	run("volume restore files -n shop --to "+copied, "Restored and verified")
	volume := u.volumeOf(copied + " -n shop")
	u.say("kubectl delete pvc -n shop " + copied)
	u.awaitTrash(program, copied)
	run("volume adopt " + volume + " " + copied + " -n shop")
	u.startApp("shop", copied)
	u.wantNote("shop", copied, "saved by "+program)

	u.writeNote("shop", "files", "ruined")
	u.stopApp("files")
	run("volume restore files -n shop --in-place --yes", "Restored and verified")
	u.startApp("shop", "files")
	u.wantNote("shop", "files", "saved by "+program)

	run("volume backup " + copied + " -n shop")
	run("volume list", "Healthy")
	run("keys list")
	run("keys export >" + program + ".json")
	run("snapshot save " + program + ".holt")
	run("snapshot inspect " + program + ".holt --keyring keyring.json")
	run("snapshot list")
	run("status || [ $? = 1 ]", "Volume backups")
}

// readWithStockRestic opens a repository that this build has created, with the release's export.
func (u releasedUser) readWithStockRestic() {
	commands := strings.NewReplacer(
		"pvc-6f1c2a9e", u.volumeOf("holt-copy -n shop"),
		"s3:https://s3.example.com/backups/holt/CLUSTER", "$LOCATION/$(ls $LOCATION)",
		"PG_VERSION", "note",
	).Replace(u.block("Get a file back without Holt", "sh", 0))
	u.say(commands, "claim=holt-copy", "saved by holt")
}

// say is like run, but logs the output.
func (u releasedUser) say(command string, texts ...string) {
	u.t.Helper()
	u.t.Logf("$ %s\n%s", command, u.run(command, texts...))
}

// rejectedSoon repeats a command until it fails with the text, because an election may get in its way.
func (u releasedUser) rejectedSoon(command, text string) {
	u.t.Helper()
	u.typeLine(fmt.Sprintf("if %s 2>error; then exit 1; fi; cat error; grep -q %q error", command, text))
}

func (u releasedUser) oldestBackup(claim string) string {
	return u.run("holt volume backups " + claim + " -n shop -o json | jq -r '.[0].backups[-1].id'")
}

func (u releasedUser) awaitTrash(program string, claims ...string) {
	u.t.Helper()
	for _, claim := range claims {
		u.typeLine(program + " volume trash 2>&1 | grep 'Trashed.*/" + claim + ",'")
	}
}

// startApp uses the pushed image in the namespace shop.
func (u releasedUser) startApp(namespace, claim string) {
	u.t.Helper()
	image := "holt.local/toolbox:1"
	if namespace == "shop" {
		image = "holt.local/shop/toolbox:1"
	}
	u.apply(fmt.Sprintf(releasedApp, namespace, claim, image))
}

func (u releasedUser) stopApp(claim string) {
	u.t.Helper()
	u.run("kubectl delete -n shop --cascade=foreground statefulset/" + claim)
}

func (u releasedUser) writeNote(namespace, claim, note string) {
	u.t.Helper()
	awaitOutput(u.t, u.c, "", "exec", "-n", namespace, claim+"-0", "--", "toolbox", "write", "/data/note", note)
}

func (u releasedUser) wantNote(namespace, claim, note string) {
	u.t.Helper()
	awaitOutput(u.t, u.c, note, "exec", "-n", namespace, claim+"-0", "--", "toolbox", "cat", "/data/note")
}
