package replicatedvolume

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// settleTime is how long a volume must stay Healthy before and after its switch. The agents report new addresses and
	// missing handshakes a moment before and after they take effect, so a single look at the state proves nothing.
	settleTime = 5 * time.Second
	// switchTimeout is how long the copies may take to connect through WireGuard before they return to their old connection.
	switchTimeout = time.Minute
	// switchRetryDelay is how long two nodes are left alone after that, because each attempt leaves a volume Degraded.
	switchRetryDelay = time.Hour
)

// NewEncryption returns the controller that makes existing volumes follow the cluster's setting for encryption. A switch
// disconnects the copies, and the volume is Degraded until they have resynced, so it switches one Healthy volume at a time.
func NewEncryption() controllers.Controller {
	onlyKey := []fsm.Key{{Resource: copies.Store}}
	always := func(fsm.View, *fsm.Object) []fsm.Key { return onlyKey }
	s := &switcher{}
	return controllers.Controller{
		Name: "volume-encryption-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			copies.Store: always,
			"nodes":      always,
			kinds.NetworkKey.Resource: func(_ fsm.View, o *fsm.Object) []fsm.Key {
				if o.Key != kinds.NetworkKey && o.Key != kinds.SafeDefaultsKey {
					return nil
				}
				return onlyKey
			},
		},
		Plan: s.plan,
	}
}

// switcher remembers since when volumes have been in a phase. A new leader starts counting again.
type switcher struct {
	// since has the phases that the current plan has seen, and earlier has those of the previous plan.
	since, earlier map[phase]time.Time
}

// phase is a state of one volume whose duration matters.
type phase struct {
	volume     string
	encryption copies.Encryption
	settled    bool
}

// hasLasted reports whether the volume has been in a phase for this long, and otherwise asks for a plan at that time.
func (s *switcher) hasLasted(v volume, settled bool, duration time.Duration) bool {
	current := phase{v.record.Name, v.record.Encryption(), settled}
	began, ok := s.earlier[current]
	if !ok {
		began = v.now
	}
	s.since[current] = began
	return v.reached(began.Add(duration))
}

func (s *switcher) plan(view fsm.View, _ fsm.Key, now time.Time) (p controllers.Plan) {
	s.earlier = s.since
	s.since = map[phase]time.Time{}
	var candidates []volume
	isBusy := false
	failedPairs := map[[2]string]bool{}
	records := 0
	for o := range view.List(copies.Store, "") {
		records++
		v := volume{view: view, now: now, plan: &p, record: o.Value.(*copies.VolumeCopies)}
		link := volumeutil.LinkOf(view, &v.record.Spec)
		if v.record.DeletionTimestamp != nil || link.Nodes[0] == nil || link.Nodes[1] == nil {
			continue
		}
		switch encryption := v.record.Encryption(); {
		case !link.NeedsEncryption():
			// All volumes switch back at once, because the nodes remove their tunnel.
			if encryption != copies.Unencrypted && kinds.HasSafeDefaults(view) {
				v.setEncryption(copies.Unencrypted, corev1.EventTypeNormal, "EncryptionOff",
					"Replication is unencrypted, because the cluster's setting does not cover these nodes")
			}
		case encryption == copies.Switching:
			isBusy = true
			s.finishSwitch(v, link)
		case encryption == copies.SwitchFailed && !s.hasLasted(v, false, switchRetryDelay):
			failedPairs[v.nodePair()] = true
		case encryption == copies.Encrypted || !link.CanEncrypt():
		case v.isNewPair():
			v.setEncryption(copies.Encrypted, corev1.EventTypeNormal, "EncryptionOn", "Replication is encrypted with WireGuard")
		case v.isHealthy() && !slices.ContainsFunc(link.Nodes[:], hasPathProblem):
			candidates = append(candidates, v)
		}
	}
	p.Rest = controllers.RestAfter(records)

	next := slices.IndexFunc(candidates, func(v volume) bool { return !failedPairs[v.nodePair()] })
	if !isBusy && next >= 0 && s.hasLasted(candidates[next], true, settleTime) {
		candidates[next].setEncryption(copies.Switching, corev1.EventTypeNormal, "EncryptionStarted",
			"The copies are reconnecting through WireGuard")
	}
	return p
}

// finishSwitch confirms a switch that has worked, and undoes one that has left the copies apart for too long.
func (s *switcher) finishSwitch(v volume, link volumeutil.Link) {
	_, standby := v.record.Spec.Pair()
	listensInTunnel := v.listensInTunnel(link.Nodes[0]) && v.listensInTunnel(link.Nodes[1])
	switch {
	case listensInTunnel && v.isHealthy():
		if s.hasLasted(v, true, settleTime) {
			v.setEncryption(copies.Encrypted, corev1.EventTypeNormal, "EncryptionOn", "Replication is encrypted with WireGuard")
		}
	case listensInTunnel && standby.State == copies.Joining && v.ready(standby.Node):
		// The copies have connected, and a resync takes as long as it takes.
	case s.hasLasted(v, false, switchTimeout):
		v.setEncryption(copies.SwitchFailed, corev1.EventTypeWarning, "EncryptionFailed",
			"Replication stays unencrypted, because the copies could not connect through WireGuard; "+copies.AllowTunnelPorts)
	}
}

// setEncryption plans the update with its Event. It copies the record, which belongs to the view.
func (v volume) setEncryption(encryption copies.Encryption, eventType, reason, message string) {
	v.record = v.record.DeepCopy()
	v.record.SetEncryption(encryption)
	v.write(eventType, reason, "%s", message)
}

func (v volume) isHealthy() bool { return v.record.Spec.Health(v.ready).Health == copies.Healthy }

// isNewPair reports whether the copies have never connected, as after an adoption. A switch then interrupts nothing.
func (v volume) isNewPair() bool {
	primary, standby := v.record.Spec.Pair()
	return primary.Address == "" || standby.Address == ""
}

// nodePair returns the nodes of the two copies, sorted by name.
func (v volume) nodePair() [2]string {
	primary, standby := v.record.Spec.Pair()
	return [2]string{min(primary.Node, standby.Node), max(primary.Node, standby.Node)}
}

// listensInTunnel reports whether the node's agent has moved its copy to the node's address in the pod network.
func (v volume) listensInTunnel(node *corev1.Node) bool {
	addrs := nodenet.TunnelAddrs(node)
	return len(addrs) > 0 && v.record.Spec.On(node.Name).Address == addrs[0].String()
}

// hasPathProblem reports whether the node still awaits a handshake, or gets no answers through the pod network.
func hasPathProblem(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == nodenet.EncryptionPending || c.Type == nodenet.PodsUnreachable
	})
}
