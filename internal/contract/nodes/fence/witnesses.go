package fence

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// WitnessesAnnotation of a Node names its witnesses. Only the node's agent writes it, and not while the Node is lost.
const WitnessesAnnotation = "holt.dev/witnesses"

// maxWitnesses keeps the cost of a renewal independent of the cluster's size.
const maxWitnesses = 6

// Witnesses are the nodes that let a node run its fenced pods while no server answers. The node and its witnesses are
// the voters. The node needs more than half of them, itself included, and the leader needs at least half. So both cannot
// succeed without a witness in common, and a witness that has confirmed a loss does not vouch.
type Witnesses []string

// Confirm asks a witness's agent whether the claim is true. It reports false if ctx is done before the agent says yes.
type Confirm func(ctx context.Context, witness, claim string) bool

// ChooseWitnesses returns the witnesses for a node. It prefers nodes that are not lost, and changes little when nodes come
// or go. The only node of a cluster has no witnesses and needs none. It reports false if no other node can be a witness.
// Questions travel by gossip, so an outside node neither has witnesses nor is one.
func ChooseWitnesses(name string, nodes []*corev1.Node) (Witnesses, bool) {
	var present, lost Witnesses
	alone := true
	for _, n := range nodes {
		alone = alone && n.Name == name
		switch {
		case n.Name == name && nodenet.IsOutside(n):
			return nil, false
		case n.Name == name || n.Annotations[Annotation] != Version || nodenet.IsOutside(n):
		case Lost(n):
			lost = append(lost, n.Name)
		default:
			present = append(present, n.Name)
		}
	}
	if len(present) == 0 {
		present = lost // one of them may return after this node has died, and the leader needs a witness then
	}
	ranks := make(map[string]string, len(present))
	for _, w := range present {
		sum := sha256.Sum256([]byte(name + " " + w))
		ranks[w] = string(sum[:])
	}
	slices.SortFunc(present, func(a, b string) int { return cmp.Compare(ranks[a], ranks[b]) })
	return present[:min(len(present), maxWitnesses)], alone || len(present) > 0
}

// Value returns a value of WitnessesAnnotation. The date makes each write a change, so an earlier write that is still
// on its way fails its precondition.
func (w Witnesses) Value(now time.Time) string {
	return strings.Join(w, ",") + " from " + now.UTC().Format(time.RFC3339Nano)
}

// WitnessesOf returns the node's witnesses. It reports false if the node relies on the servers alone.
func WitnessesOf(node *corev1.Node) (Witnesses, bool) {
	value, ok := node.Annotations[WitnessesAnnotation]
	names, _, _ := strings.Cut(value, " ")
	witnesses := strings.FieldsFunc(names, func(r rune) bool { return r == ',' })
	return witnesses, ok && node.Annotations[Annotation] == Version
}

// Vouch reports whether enough witnesses have not seen the node lost. Its pods may then run for Term from before the call.
func (w Witnesses) Vouch(ctx context.Context, confirm Confirm, node string) bool {
	need := (len(w) + 1) / 2
	if seededbugs.On(seededbugs.HalfVouches) {
		need = len(w) / 2
	}
	return w.count(ctx, confirm, "present "+node, need)
}

// ConfirmLoss reports whether enough witnesses have seen the node lost, at this revision or later. While it stays lost,
// no Vouch succeeds that begins afterwards.
func (w Witnesses) ConfirmLoss(ctx context.Context, confirm Confirm, node, revision string) bool {
	need := len(w)/2 + 1
	if seededbugs.On(seededbugs.LossUnconfirmed) {
		need = 0
	}
	return w.count(ctx, confirm, "lost "+node+" "+revision, need)
}

// count asks all witnesses at once, until need of them have confirmed the claim.
func (w Witnesses) count(ctx context.Context, confirm Confirm, claim string, need int) bool {
	if need == 0 {
		return true
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var yes atomic.Int64
	var wg sync.WaitGroup
	for _, witness := range w {
		wg.Go(func() {
			if confirm(ctx, witness, claim) && yes.Add(1) >= int64(need) {
				cancel()
			}
		})
	}
	wg.Wait()
	return yes.Load() >= int64(need)
}

// Testify is a witness's answer to a claim. cached returns a Node or nil. Its cache must begin with a linearizable list
// and never go back.
func Testify(claim string, cached func(name string) *corev1.Node) bool {
	verb, rest, _ := strings.Cut(claim, " ")
	name, revision, _ := strings.Cut(rest, " ")
	node := cached(name)
	switch {
	case node == nil:
		return false
	case verb == "present":
		return !Lost(node) || seededbugs.On(seededbugs.VouchForLost)
	}
	// A malformed revision in the claim makes the answer false. A malformed one on the Node counts as 0.
	minRevision, err := strconv.ParseUint(revision, 10, 64)
	seen, _ := strconv.ParseUint(node.ResourceVersion, 10, 64)
	return verb == "lost" && err == nil && Lost(node) && (seen >= minRevision || seededbugs.On(seededbugs.OldLossConfirmed))
}
