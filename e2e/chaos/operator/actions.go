package operator

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/holt-project/holt/e2e/harness"
)

// action is a kind of step. It comes weight times in a round.
type action struct {
	name   string
	weight int
	do     func(*run, context.Context)
}

var actions = []action{
	// Single actions, which combine by chance.
	{"write", 3, (*run).writeAnywhere},
	{"pending claim", 1, (*run).leavePending},
	{"save", 1, func(r *run, ctx context.Context) { r.save(ctx) }},
	{"restore older", 2, (*run).restoreOlder},
	{"undo restore", 1, (*run).restoreAndUndo},
	{"move", 1, func(r *run, ctx context.Context) { r.moveAway(ctx, r.usedClaim(ctx, r.anyClass())) }},
	{"clone", 1, (*run).clone},
	{"rotate", 1, (*run).rotate},
	{"drop key", 1, (*run).dropKey},
	{"delete claim", 1, func(r *run, ctx context.Context) { r.deleteClaim(ctx, r.usedClaim(ctx, r.anyClass())) }},
	{"delete namespace", 1, func(r *run, ctx context.Context) { r.deleteNamespace(ctx, pick(r, namespaces)) }},
	{"discard", 1, (*run).discard},
	{"empty trash", 1, (*run).emptyTrash},
	{"follow advice", 2, func(r *run, ctx context.Context) { r.followAdvice(ctx, "") }},
	{"lose disk", 1, (*run).loseDisk},
	{"replace machine", 1, (*run).replaceMachine},
	{"kill during move", 1, (*run).killDuringMove},
	{"interrupt move", 1, (*run).interruptMove},
	{"interrupt import", 1, (*run).interruptImport},
	{"interrupt restore", 1, (*run).interruptRestore},
	{"back up volume", 2, withVolumeBackups((*run).backUpAnyVolume)},
	{"restore volume", 2, withVolumeBackups((*run).restoreVolume)},
	{"restore volume in place", 2, withVolumeBackups((*run).restoreInPlace)},
	{"restore lost volume", 1, withVolumeBackups((*run).restoreLostVolume)},

	// Operations on a whole namespace or node, with a kill at each stage.
	{"take point", 1, withApp((*run).takePointAndVerify)},
	{"go back to point", 1, withApp((*run).goBackAndUndo)},
	{"restore namespace from trash", 1, withApp((*run).restoreFromTrash)},
	{"restore namespace from point", 1, withApp((*run).restoreFromPoint)},
	{"copy namespace", 1, withApp((*run).copyNamespace)},
	{"empty namespace trash", 1, withApp((*run).eraseNamespace)},
	{"restore lost node", 1, withApp((*run).restoreLostNode)},

	// Sequences in which a record ends up older than the data. Chance alone would take hours to find them.
	{"restore after move", 2, (*run).restoreAfterMove},
	{"restore during move", 2, (*run).restoreDuringMove},
	{"restore pending claim", 2, (*run).restorePendingClaim},
	{"restore before claim", 1, (*run).restoreBeforeClaim},
	{"restore after rescue", 2, (*run).restoreAfterRescue},
	{"delete then adopt", 2, (*run).deleteThenAdopt},
	{"restore during volume restore", 1, withVolumeBackups((*run).restoreDuringVolumeRestore)},
}

// Actions returns the names of the kinds of steps.
func Actions() (names []string) {
	for _, a := range actions {
		names = append(names, a.name)
	}
	return names
}

// schedule returns a function that deals the steps of a seed. With only, each action that it lists comes once in a round.
func schedule(seed uint64, only []string) func() action {
	var deck harness.Deck[action]
	for _, a := range actions {
		switch {
		case len(only) == 0:
			deck.Cards = append(deck.Cards, slices.Repeat([]action{a}, a.weight)...)
		case slices.Contains(only, a.name):
			deck.Cards = append(deck.Cards, a)
		}
	}
	random := rand.New(rand.NewPCG(seed, 0))
	return func() action { return deck.Deal(random) }
}

// restoreAfterMove leaves a record that points to the node from which the data has moved.
func (r *run) restoreAfterMove(ctx context.Context) {
	c := r.usedClaim(ctx, r.anyClass())
	r.stopPod(ctx, c)
	backup := r.save(ctx)
	r.moveAway(ctx, c)
	r.write(ctx, c, "")
	volume := r.volumeOf(ctx, c)
	r.restore(ctx, backup)
	r.repair(ctx, c, volume)
}

// restoreDuringMove leaves a record in which the only complete copy is still being created.
func (r *run) restoreDuringMove(ctx context.Context) {
	c := r.usedClaim(ctx, r.anyClass())
	backup := r.saveDuringMove(ctx, c)
	r.write(ctx, c, "")
	volume := r.volumeOf(ctx, c)
	r.restore(ctx, backup)
	r.repair(ctx, c, volume)
}

// restorePendingClaim makes a PVC Pending again after it got data. Its pod then asks for another node, and the operator tries
// to get back to the data with a move.
func (r *run) restorePendingClaim(ctx context.Context) {
	c := r.newClaim(ctx, r.anyClass(), nil)
	backup := r.save(ctx)
	home := r.anyNode()
	r.write(ctx, c, home)
	volume := r.volumeOf(ctx, c)
	r.stopPod(ctx, c)
	r.restore(ctx, backup)
	r.write(ctx, c, r.nodeOtherThan(home))
	r.move(ctx, c, home)
	r.repair(ctx, c, volume)
}

// restoreBeforeClaim leaves data without any record.
func (r *run) restoreBeforeClaim(ctx context.Context) {
	backup := r.save(ctx)
	c := r.newClaim(ctx, r.anyClass(), nil)
	r.write(ctx, c, r.anyNode())
	volume := r.volumeOf(ctx, c)
	r.restore(ctx, backup)
	r.repair(ctx, c, volume)
}

// restoreAfterRescue restores a backup in which a PVC is Terminating, after its volume was rescued with Retain. The ledger
// does not hear of that deletion, because the operator takes it back.
func (r *run) restoreAfterRescue(ctx context.Context) {
	c := r.newClaim(ctx, r.anyClass(), nil)
	if !r.write(ctx, c, r.anyNode()) {
		return
	}
	volume := r.volumeOf(ctx, c)
	r.say("delete the PVC %s by mistake; its pod keeps it Terminating", c)
	r.remove(ctx, harness.Claims, c.namespace, c.name)
	backup := r.save(ctx)
	r.rescue(ctx, c, volume)
	r.write(ctx, c, "")
	r.restore(ctx, backup)
	r.stopPod(ctx, c)
	harness.Sleep(ctx, calm) // a revived deletion goes ahead once the pod is gone
}

// deleteThenAdopt deletes a PVC or its namespace, and brings the data back from the trash.
func (r *run) deleteThenAdopt(ctx context.Context) {
	c := r.newClaim(ctx, r.anyClass(), nil)
	r.write(ctx, c, r.anyNode())
	volume := r.volumeOf(ctx, c)
	if r.oneIn(3) {
		r.deleteNamespace(ctx, c.namespace)
	} else {
		r.deleteClaim(ctx, c)
	}
	r.check(ctx)
	r.repair(ctx, c, volume)
}

// repair ends a sequence: the operator follows the advice for the volume, and uses the PVC again. Once a sequence has had
// its first turn, the advice sometimes stays unfollowed, so that later steps meet what it leaves behind.
func (r *run) repair(ctx context.Context, c claim, volume string) {
	if r.report.Steps[r.action] > 1 && r.oneIn(3) {
		r.say("leave %s as it is", volume)
		return
	}
	r.followAdvice(ctx, volume)
	r.write(ctx, c, "")
}
