package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// These tests cause each loss of docs/operate/disaster-recovery.md, type the page's commands, and read the data again.
// TestExpiredCertificates covers the cluster that was off for years, and TestFullDiskOfTheOnlyServer the full disk.

const (
	deletedSection    = "The PVC was deleted"
	tlsSection        = "The tls directory is gone"
	joinServerSection = "Join the other servers again"
)

func TestDisasterRecoveryOfAVolume(t *testing.T) {
	sideBySide(t, medium)
	r := newRescuer(t, harness.Size{Servers: 1, Agents: 2})

	r.run("kubectl delete namespace shop")
	r.awaitListed("Trashed")
	r.follow(r.commands(deletedSection, 0), "")
	r.checkData()

	r.run("kubectl delete -n shop statefulset/db pvc/data-db-0")
	r.awaitListed("Trashed")
	r.run("kubectl apply -n shop -f db.yaml")
	r.typeLine(inDatabase + "write /data/row 'written to the empty volume'")
	r.follow(r.commands(deletedSection, 1), "")
	r.checkData()

	r.run("holt snapshot save state.holt")
	r.stopDatabase()
	r.run("holt volume move data-db-0 -n shop --to agent-2")
	r.startDatabase()
	r.checkData() // only agent-2 has the row that this writes
	r.run("holt snapshot restore state.holt --yes")
	r.awaitListed("Unclaimed")
	r.follow(r.commands("The volume is missing after a restore", 0), "")
	r.checkData()

	r.exportData()
	testkit.Must(t, os.RemoveAll(filepath.Join(r.c.Local.DataDir("agent-2"), "volumes", r.volume)))
	r.awaitListed("no node reports any data")
	r.follow(r.commands("The files are gone", 0), "")
	r.checkData()
}

func TestDisasterRecoveryOfANode(t *testing.T) {
	sideBySide(t, long)
	const host = "agent-1"
	r := newRescuer(t, harness.Size{Servers: 1, Agents: 2})
	r.exportData()
	archived := r.row

	r.host("kill", host)
	r.run("kubectl delete node " + host)
	r.start(host)
	r.checkData()

	r.host("stop", host)
	testkit.Must(t, os.Remove(filepath.Join(r.c.Local.DataDir(host), "tls", "identity.pem")))
	r.startAndAwaitLog(host, "belongs to another machine")
	r.follow(r.commands(tlsSection, 0), host)
	r.checkData()

	r.host("stop", host)
	r.run("holt rotate ca --force --yes")
	r.startAndAwaitLog(host, "missed a rotation")
	r.follow(r.commands("The node has missed a rotation", 0), host)
	r.checkData()

	r.follow(r.commands("The node needs another name", 0), host)
	r.checkData()
	r.run("kubectl get pod db-0 -n shop -o wide", "agent-3")

	r.destroy(host)
	r.follow(r.commands("The disk is gone", 0), "")
	r.row = archived
	r.checkData()
}

func TestDisasterRecoveryOfTheServers(t *testing.T) {
	sideBySide(t, long)
	r := newRescuer(t, harness.Size{Servers: 3, Agents: 1})
	joinOthers := func() {
		r.follow(r.commands(joinServerSection, 0), "server-2")
		r.follow(r.commands(joinServerSection, 0), "server-3")
		awaitMembers(t, r.c, bound, "server-1 voter true", "server-2 voter true", "server-3 voter true")
	}

	r.destroy("server-2")
	r.destroy("server-3")
	r.follow(r.commands("A quorum", 0), "server-1")
	joinOthers()
	r.checkData()

	r.run("holt push " + filepath.Join(programs.Images, "whoami.tar"))
	r.run("holt keys export > keyring.json; holt snapshot save state.holt --images images")
	for _, server := range r.c.Servers() {
		r.destroy(server.Name)
	}
	r.follow(r.commands("All servers", 0), "server-1")
	joinOthers()
	r.checkData()
	r.run("kubectl run pushed --image=holt.local/default/whoami:1 && kubectl wait pod/pushed --for=condition=Ready")

	r.useServer("server-2")
	r.destroy("server-1")
	r.startAndAwaitLog("server-1", "refusing to create a new cluster")
	r.typeLine("kubectl create configmap the-others-have-a-leader")
	r.follow(r.commands(joinServerSection, 0), "server-1")
	awaitMembers(t, r.c, bound, "server-1 voter true", "server-2 voter true", "server-3 voter true")
	r.useServer("server-1")
	r.checkData()
}

func TestDisasterRecoveryOfTheKeys(t *testing.T) {
	sideBySide(t, medium)
	const server = "server-1"
	r := newRescuer(t, harness.Size{Servers: 1, Agents: 1})
	loseKeyRing := func() {
		r.host("stop", server)
		testkit.Must(t, os.Remove(filepath.Join(r.c.Local.DataDir(server), "keyring.json")))
	}

	r.follow(r.commands("Your copy of the keys is gone", 0), "")
	r.run("holt snapshot inspect state.holt --keyring keyring.json", "statefulsets")

	loseKeyRing()
	r.startAndAwaitLog(server, "key ring")
	r.follow(r.commands("A server has lost its key ring", 0), server)
	r.checkData()

	loseKeyRing()
	r.follow(r.commands("No copy of the keys is left", 0), server)
	r.follow(without("kubectl delete node", r.commands(tlsSection, 0)), "agent-1")
	r.awaitListed("Unclaimed .*shop/data-db-0")
	r.follow(r.commands(deletedSection, 0), "")
	r.checkData()
}
