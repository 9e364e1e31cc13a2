package upgradedefaults_test

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/nodeipam"
	"github.com/holt-project/holt/server/controllers/upgradedefaults"
	"github.com/holt-project/holt/server/kinds"
)

var trash = fsm.Key{Resource: "configmaps", Namespace: volumedata.TrashNamespace, Name: volumedata.TrashName}

// world is a cluster whose servers are upgraded, and whose agents are not.
type world struct {
	*ct.Cluster
	t       *testing.T
	servers *controllers.Agreement
	loops   []*ct.Loop
}

func newWorld(t *testing.T, addresses ...string) *world {
	w := &world{Cluster: ct.New(t), t: t, servers: controllers.NewAgreement()}
	w.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}})
	w.servers.Set(controllers.AllKnow)
	for i, address := range addresses {
		w.addNode(string(rune('a'+i)), address)
	}
	w.loops = w.Loops(upgradedefaults.New(w.servers), nodeipam.New(netip.MustParsePrefix("10.42.0.0/16")))
	return w
}

func (w *world) addNode(name, address string) {
	node := ct.Node(name, 10, w.Now)
	node.Annotations = map[string]string{localvolume.PathAnnotation: "/data", nodenet.OfferAnnotation: "the key of " + name}
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
	w.Put(node)
}

func (w *world) upgrade(nodes ...string) {
	for _, name := range nodes {
		ct.Edit(w.Cluster, name, func(n *corev1.Node) { n.Annotations[safedefaults.SupportAnnotation] = "next" })
	}
}

// pass does what an agent does once it has shaken hands with its peers.
func (w *world) pass(nodes ...string) {
	for _, name := range nodes {
		ct.Edit(w.Cluster, name, func(n *corev1.Node) {
			n.Annotations[nodenet.TrialPassedAnnotation] = n.Annotations[nodenet.TrialAnnotation]
		})
	}
}

func (w *world) wantTrash(want bool) {
	w.t.Helper()
	w.Settle(nil, w.loops...)
	if _, isOn := w.Store.View().Get(trash); isOn != want {
		w.t.Fatalf("the trash is on: %t", isOn)
	}
}

// wantEncryption compares what the agent of node a is told, and checks that the setting is stored unless it is on trial.
func (w *world) wantEncryption(setting nodenet.Encryption, onTrial bool) {
	w.t.Helper()
	w.Settle(nil, w.loops...)
	told := ct.Get[*corev1.Node](w.Cluster, "a").Annotations
	_, isStored := w.Store.View().Get(kinds.NetworkKey)
	isToldTrial := told[nodenet.TrialAnnotation] != ""
	if told[nodenet.EncryptionAnnotation] != string(setting) || isToldTrial != onTrial || isStored != (setting != "" && !onTrial) {
		w.t.Fatalf("stored: %t, and the node has %v; want %q, on trial: %t", isStored, told, setting, onTrial)
	}
}

func TestTheTrashIsTurnedOnOnceAfterTheLastMachine(t *testing.T) {
	w := newWorld(t, "10.0.0.1", "10.0.0.2")
	w.upgrade("a")
	w.wantTrash(false)
	w.servers.Set(controllers.OlderServer)
	w.upgrade("b")
	w.wantTrash(false)
	w.wantEncryption("", false)

	w.servers.Set(controllers.AllKnow)
	w.loops[0].MarkAll()
	w.wantTrash(true)
	w.wantEncryption(nodenet.EncryptAuto, false) // no pair is affected

	setting, _ := w.Store.View().Get(trash)
	w.Delete(setting.Value)
	w.loops[0] = w.Loop(upgradedefaults.New(w.servers))
	w.wantTrash(false)
}

func TestEncryptionIsStoredAfterAllHandshakes(t *testing.T) {
	w := newWorld(t, "203.0.113.1", "10.0.0.2")
	w.upgrade("a", "b")
	w.wantEncryption(nodenet.EncryptAuto, true)
	w.pass("a")
	w.wantEncryption(nodenet.EncryptAuto, true)

	w.addNode("c", "10.0.0.3")
	w.wantEncryption(nodenet.EncryptAuto, true)
	w.pass("b", "c")
	w.wantEncryption(nodenet.EncryptAuto, true) // node a has not met node c
	w.pass("a")
	w.wantEncryption(nodenet.EncryptAuto, false)
}

func TestANodeWithoutAKeyPassesNoTrial(t *testing.T) {
	w := newWorld(t, "203.0.113.1", "203.0.113.2")
	ct.Edit(w.Cluster, "b", func(n *corev1.Node) { delete(n.Annotations, nodenet.OfferAnnotation) })
	w.upgrade("a", "b")
	w.wantEncryption(nodenet.EncryptAuto, true)
	w.pass("a", "b")
	w.wantEncryption(nodenet.EncryptAuto, true)
}

func TestNeverStays(t *testing.T) {
	w := newWorld(t, "203.0.113.1", "203.0.113.2")
	w.Put(nodenet.EncryptNever.Setting())
	w.upgrade("a", "b")
	w.wantTrash(true)
	w.wantEncryption(nodenet.EncryptNever, false)
}
