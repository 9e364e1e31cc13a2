package replicatedvolume_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/replicatedvolume"
)

// publicWorld has the unencrypted volumes v and w on the nodes a and b, which have public addresses.
type publicWorld struct {
	*world
	switcher *ct.Loop
}

func newPublicWorld(t *testing.T) publicWorld {
	w := publicWorld{world: newWorld(t)}
	w.publish("a", true)
	w.publish("b", true)
	w.addRecord("w", "b", "a")
	w.report("v", false, copies.Current)
	w.report("w", false, copies.Current)
	w.Put(nodenet.EncryptAuto.Setting())
	w.Put(safedefaults.Marker())
	w.switcher = w.Loop(replicatedvolume.NewEncryption())
	return w
}

// publish gives a node its addresses.
func (w publicWorld) publish(name string, hasKernelWireGuard bool) {
	ct.Edit(w.Cluster, name, func(n *corev1.Node) {
		n.Spec.PodCIDR = fmt.Sprintf("10.42.%d.0/24", name[0])
		n.Spec.PodCIDRs = []string{n.Spec.PodCIDR}
		n.Annotations[localvolume.PathAnnotation] = "/data"
		delete(n.Annotations, nodenet.KernelAnnotation)
		if hasKernelWireGuard {
			n.Annotations[nodenet.KernelAnnotation] = "next"
		}
	})
	ct.EditStatus(w.Cluster, name, func(n *corev1.Node) {
		n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprint("203.0.113.", name[0])}}
	})
}

// report does what the agents of a volume do.
func (w publicWorld) report(volume string, inTunnel bool, standby copies.State) {
	format := map[bool]string{false: "203.0.113.%d", true: "10.42.%d.0"}[inTunnel]
	ct.Edit(w.Cluster, volume, func(r *copies.VolumeCopies) {
		for i, c := range r.Spec.Copies {
			r.Spec.Copies[i].Address = fmt.Sprintf(format, c.Node[0])
		}
		r.Spec.PeerOf(r.Spec.Mirror.Primary).State = standby
	})
}

// after lets some time pass, and compares the encryption of all volumes.
func (w publicWorld) after(d time.Duration, want string) {
	w.t.Helper()
	w.Settle(nil, w.switcher)
	w.pass(d)
	w.Settle(nil, w.switcher)
	var all []string
	for _, r := range ct.List[*copies.VolumeCopies](w.Cluster) {
		all = append(all, fmt.Sprint(r.Name, "=", r.Encryption()))
	}
	if got := strings.Join(all, " "); got != want {
		w.t.Fatalf("the volumes are %q, want %q", got, want)
	}
}

func TestVolumesSwitchOneAtATime(t *testing.T) {
	w := newPublicWorld(t)
	w.after(10*time.Second, "v=switching w=")
	w.after(10*time.Second, "v=switching w=") // the agents have not acted yet
	w.report("v", true, copies.Current)
	w.after(time.Second, "v=switching w=") // they have, but the primary has not fenced its peer yet
	w.report("v", true, copies.Stale)
	w.after(10*time.Second, "v=switching w=")
	w.report("v", true, copies.Joining)
	w.after(time.Hour, "v=switching w=")
	w.report("v", true, copies.Current)
	w.after(10*time.Second, "v=on w=")
	w.after(10*time.Second, "v=on w=switching")
	w.wantEvent("EncryptionOn", "WireGuard")

	w.Put(nodenet.EncryptNever.Setting())
	w.after(0, "v= w=")
}

func TestWhatKeepsAVolumeFromSwitching(t *testing.T) {
	for name, test := range map[string]struct {
		change func(publicWorld)
		want   string
	}{
		"degraded":            {func(w publicWorld) { w.report("v", false, copies.Stale) }, "v= w=switching"},
		"a lost node":         {func(w publicWorld) { w.lose("b") }, "v= w="},
		"userspace WireGuard": {func(w publicWorld) { w.publish("b", false) }, "v= w="},
		"never":               {func(w publicWorld) { w.Put(nodenet.EncryptNever.Setting()) }, "v= w="},
		"an older machine":    {func(w publicWorld) { w.Remove(safedefaults.Marker()) }, "v= w="},
		"no handshake": {func(w publicWorld) {
			ct.EditStatus(w.Cluster, "a", func(n *corev1.Node) {
				n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{Type: nodenet.EncryptionPending, Status: corev1.ConditionTrue})
			})
		}, "v= w="},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPublicWorld(t)
			test.change(w)
			w.after(10*time.Second, test.want)
		})
	}
}

func TestASwitchThatCannotConnectIsUndone(t *testing.T) {
	w := newPublicWorld(t)
	w.after(10*time.Second, "v=switching w=")
	w.report("v", true, copies.Stale)
	w.after(2*time.Minute, "v=failed w=")
	w.wantEvent("EncryptionFailed", "17000")
	w.report("v", false, copies.Current)
	w.after(30*time.Minute, "v=failed w=")
	w.after(time.Hour, "v=failed w=")
	w.after(10*time.Second, "v=switching w=")
}

func TestAnAdoptedVolumeIsEncryptedBeforeItConnects(t *testing.T) {
	w := newPublicWorld(t)
	w.addRecord("x", "a", "b")
	w.after(0, "v= w= x=on")
}

func TestANewCopyNeverCrossesAPublicNetworkUnencrypted(t *testing.T) {
	w := newPublicWorld(t)
	w.addNode("c", copies.Offer{Bytes: size})
	w.publish("c", false)
	w.report("v", false, copies.Stale)
	w.lose("b")
	w.pass(copies.ReplaceAfter)
	w.Settle(nil, w.loop)
	w.wantEvent("NoNodeForCopy", "because node c has no WireGuard in its kernel")

	w.publish("c", true)
	w.pass(time.Minute)
	w.Settle(nil, w.loop)
	if record := ct.Get[*copies.VolumeCopies](w.Cluster, "v"); record.Spec.On("c") == nil || record.Encryption() != copies.Encrypted {
		t.Errorf("the record is %+v", record)
	}
}
