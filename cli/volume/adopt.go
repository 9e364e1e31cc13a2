package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
)

// Adoption describes one run of holt volume adopt.
type Adoption struct {
	Volume, Namespace string
	// Claim may be empty if the volume has a claim, or is a volume snapshot.
	Claim string
	// Node chooses among several nodes that have data for the volume.
	Node string
	// Replace allows the claim to give up the data that it has. AcceptLoss allows adopting a single replica.
	Replace, AcceptLoss bool
}

// adopter holds what one adoption has read, before it changes anything.
type adopter struct {
	Cluster
	Adoption
	disks survey
	v     stored
	// claim is nil if it has to be created.
	claim *corev1.PersistentVolumeClaim
	// saved is the claim that an interrupted command was about to create, or nil.
	saved *corev1.PersistentVolumeClaim
	// chosen is the data that the records must point to. It is empty if they do already.
	chosen []volumedata.Found
	// marks are the annotations that a new PersistentVolume and a new claim must have.
	marks map[string]string
}

// Adopt attaches data to a claim. It erases nothing, and each step can be repeated after an interruption:
//
//	take the data out of the trash -> point the records to it -> bind the claim -> restore the reclaim policy
func (c Cluster) Adopt(ctx context.Context, o Adoption) (err error) {
	// An agent or the leader may write the record at the same time. Each attempt chooses and checks the data again.
	const attempts = 3
	for range attempts {
		a := &adopter{Cluster: c, Adoption: o}
		err = a.run(ctx)
		if !apierrors.IsConflict(err) {
			break
		}
	}
	return err
}

func (a *adopter) run(ctx context.Context) error {
	if err := a.read(ctx); err != nil {
		return err
	}
	if err := a.check(ctx); err != nil {
		return err
	}
	if a.needsConversion() {
		return a.convert(ctx)
	}
	for _, f := range a.chosen {
		if err := a.ask(ctx, f, volumedata.Keep); err != nil {
			return err
		}
	}
	if err := a.markIncomplete(ctx); err != nil {
		return err
	}
	if err := a.pointRecords(ctx); err != nil {
		return fmt.Errorf("%w\nNo data was changed, and you can run the command again", err)
	}
	if a.v.snapshot() {
		a.notef("The %s now uses the data on node %s.", a.v, a.v.node())
		return nil
	}
	if err := a.bind(ctx); err != nil {
		return fmt.Errorf("%w\nNo data was changed, and you can run the command again", err)
	}
	return a.finish(ctx)
}

// incomplete reports whether an import into the data has not finished.
func (a *adopter) incomplete() bool {
	if len(a.chosen) == 0 && a.v.pv != nil {
		return volumedata.LabelOf(a.v.pv).Incomplete
	}
	return a.label().Incomplete
}

// markIncomplete keeps pods away from data whose import has not finished. A claim that has yet to be created gets the mark then.
func (a *adopter) markIncomplete(ctx context.Context) error {
	if a.v.snapshot() || !a.incomplete() {
		return nil
	}
	a.notef("An import into this data has not finished, so no pod can use PVC %s until you repeat that import. "+
		"To use the data as it is, run: kubectl annotate pvc -n %s %[1]s %[3]s-", a.Claim, a.Namespace, transfer.IncompleteAnnotation)
	a.marks = map[string]string{transfer.IncompleteAnnotation: "true"}
	if a.claim == nil || a.replacesClaim() {
		return nil
	}
	return a.annotate(ctx, a.claim, map[string]any{transfer.IncompleteAnnotation: "true"})
}

// needsConversion reports whether the chosen data still has the name of the volume snapshot that it was.
func (a *adopter) needsConversion() bool {
	if a.v.record != nil || len(a.chosen) != 1 {
		return false
	}
	image := a.chosen[0].Image
	return image != nil && image.Snapshot && a.Volume != volumedata.ConvertedName(a.Volume)
}

// convert has the data of a volume snapshot renamed, and adopts it under its new name.
func (a *adopter) convert(ctx context.Context) error {
	if err := a.ask(ctx, a.chosen[0], volumedata.Convert); err != nil {
		return err
	}
	renamed := a.Adoption
	renamed.Volume = volumedata.ConvertedName(a.Volume)
	a.notef("The data of the volume snapshot %s is now called %s.", a.Volume, renamed.Volume)
	return a.Adopt(ctx, renamed)
}

func (a *adopter) read(ctx context.Context) (err error) {
	if a.disks, err = a.survey(ctx); err != nil {
		return err
	}
	if a.v, err = a.lookUp(ctx, a.Volume); err != nil {
		return err
	}
	if a.v.beingDeleted() {
		return errBeingDeleted(a.Volume)
	}
	if a.v.snapshot() && a.Claim != "" {
		return fmt.Errorf("%s is a volume snapshot; to use its data, create a PVC whose dataSource is its VolumeSnapshot", a.Volume)
	}
	a.chosen, err = a.choose()
	if err != nil || a.v.snapshot() {
		return err
	}
	if ref := a.v.claim(); a.Claim == "" && ref != nil {
		a.Namespace = ref.Namespace
		a.Claim = ref.Name
	}
	if a.Claim == "" {
		return fmt.Errorf("volume %s has no PVC; choose one with: holt volume adopt %[1]s CLAIM -n NAMESPACE", a.Volume)
	}
	if a.saved, err = a.nextClaim(ctx, a.Namespace, a.Claim); err != nil {
		return err
	}
	// An interrupted adoption may just have deleted the claim.
	return await(ctx, settleTimeout, func(ctx context.Context) (err error) {
		a.claim, err = a.findClaim(ctx, a.Namespace, a.Claim)
		if err == nil && a.claim != nil && a.claim.DeletionTimestamp != nil {
			return fmt.Errorf("PVC %s is being deleted; delete the pods that use it, and run the command again", a.Claim)
		}
		return err
	})
}

func errBeingDeleted(name string) error {
	return fmt.Errorf("volume %s is still being deleted; run the command again when holt volume list shows it only as Trashed", name)
}

// choose selects the data to adopt. If the volume has data, only --node makes it give that up. Otherwise, repeating a command
// with --replace would switch back and forth between two copies.
func (a *adopter) choose() ([]volumedata.Found, error) {
	records := a.v.records()
	unused := slices.DeleteFunc(a.disks.Unused(records), func(f volumedata.Found) bool { return !a.v.canUse(f) })
	candidates := slices.DeleteFunc(slices.Clone(unused), func(f volumedata.Found) bool { return a.Node != "" && f.Node != a.Node })
	hasData := records.Exists() && !a.disks.Lost(records)
	usable := hasData && a.disks.Usable(records)
	allReplicas := !slices.ContainsFunc(candidates, func(f volumedata.Found) bool { return !f.IsReplica() })
	if last := records.LastUsedOn(); last != "" {
		wantsOldCopy := a.Node == a.v.node() && a.disks.MayUseOldCopy(records)
		switch {
		case wantsOldCopy && a.Replace:
			return nil, nil
		case wantsOldCopy:
			return nil, fmt.Errorf("volume %s was last used on node %s; to use the older copy on node %s instead, pass --replace, "+
				"which keeps both", a.Volume, last, a.Node)
		case a.Node == "" && holds(candidates, last):
			return slices.DeleteFunc(candidates, func(f volumedata.Found) bool { return f.Node != last }), nil
		case len(candidates) == 0 && hasData:
			return nil, fmt.Errorf("volume %s is Unavailable, because %s", a.Volume, explain(a.disks.Health(records)))
		}
	}
	switch {
	case usable && a.Node == "":
		return nil, nil
	case len(candidates) == 0 && hasData && (a.Node == "" || a.v.isOn(a.Node)):
		return nil, nil
	case a.Node != "" && !a.disks.Exists(a.Node):
		return nil, errNoNode(a.Node)
	case a.Node != "" && !a.disks.Ready(a.Node):
		return nil, a.errNotReady(a.Node)
	case len(candidates) == 0 && len(unused) > 0:
		return nil, fmt.Errorf("node %s reports no data for volume %s, but there is some on %s; choose that with --node",
			a.Node, a.Volume, nodesOf(unused))
	case len(candidates) == 0 && hasData:
		return nil, fmt.Errorf("node %s reports no data for volume %s; to use the data that the volume has, omit --node", a.Node, a.Volume)
	case len(candidates) == 0 && len(a.disks.Silent()) > 0:
		return nil, fmt.Errorf("no node reports data for volume %s, but it may be on %s, whose report is missing or incomplete; "+
			"start any node that is off, and see holt volume list", a.Volume, describeNodes(a.disks.Silent()))
	case len(candidates) == 0:
		return nil, fmt.Errorf("no node reports data for volume %s; see holt volume list, and start any node that is off\n"+
			"If the data was in the trash, it may have been erased: kubectl get events -A --field-selector reason=VolumeTrashErased", a.Volume)
	case usable && !a.Replace:
		return nil, fmt.Errorf("volume %s is using its data on node %s; to use the data on node %s instead, pass --replace, which keeps both",
			a.Volume, a.v.node(), a.Node)
	case a.v.replicated() || a.v.record == nil && allReplicas:
		return a.chooseReplicas(candidates, usable)
	case hasData && a.Node == "":
		return nil, fmt.Errorf("volume %s has its data on node %s, which is not available; start that node, or use --node to choose "+
			"the data on %s, which may be older", a.Volume, a.v.node(), nodesOf(candidates))
	case len(candidates) > 1:
		return nil, fmt.Errorf("there is data for volume %s on %s; choose one with --node", a.Volume, nodesOf(candidates))
	}
	return candidates, nil
}

// errNotReady says how to continue if the node whose data is to be adopted is not Ready.
func (a *adopter) errNotReady(node string) error {
	err := fmt.Errorf("node %s is not Ready, so its data cannot be adopted; start the machine and its agent, and run the command again. "+
		"If it stays NotReady, run: holt why node/%[1]s", node)
	others := slices.DeleteFunc(a.disks.Unused(a.v.records()), func(f volumedata.Found) bool {
		return !a.v.canUse(f) || !a.disks.Ready(f.Node)
	})
	if len(others) == 0 {
		return err
	}
	return fmt.Errorf("%w\nIf the machine is gone for good, use --node to choose the data on %s, which may be older", err, nodesOf(others))
}

func nodesOf(all []volumedata.Found) string {
	var names []string
	for _, f := range all {
		names = append(names, f.Node)
	}
	return describeNodes(names)
}

func describeNodes(names []string) string { return "node " + strings.Join(names, " and node ") }

// replacesClaim reports whether the claim is bound to another volume.
func (a *adopter) replacesClaim() bool {
	return a.claim != nil && a.claim.Spec.VolumeName != "" && a.claim.Spec.VolumeName != a.Volume
}

// check fails if the adoption cannot succeed, or would take data away from a claim without the user's consent.
func (a *adopter) check(ctx context.Context) error {
	for _, f := range a.chosen {
		if !a.disks.Ready(f.Node) {
			return a.errNotReady(f.Node)
		}
	}
	if err := a.checkStandby(ctx); err != nil || a.v.snapshot() {
		return err
	}
	if err := a.checkNotTaken(ctx); err != nil {
		return err
	}
	if a.claim == nil {
		return a.checkNewClaim(ctx)
	}
	isShared := slices.ContainsFunc(a.claim.Spec.AccessModes, func(m corev1.PersistentVolumeAccessMode) bool {
		return m != corev1.ReadWriteOnce && m != corev1.ReadWriteOncePod
	})
	mode := ptr.Deref(a.claim.Spec.VolumeMode, corev1.PersistentVolumeFilesystem)
	switch {
	case mode != a.volumeMode():
		return fmt.Errorf("PVC %s has volumeMode %s, but the data needs %s; choose another PVC", a.Claim, mode, a.volumeMode())
	case isShared && a.claim.Spec.VolumeName != a.Volume:
		return fmt.Errorf("PVC %s asks for access from several nodes, but the data supports only ReadWriteOnce and ReadWriteOncePod; "+
			"choose another PVC", a.Claim)
	case a.replacesClaim() && !a.Replace:
		return fmt.Errorf("PVC %s is bound to volume %s; to give it volume %s instead, pass --replace, which keeps the data of both",
			a.Claim, a.claim.Spec.VolumeName, a.Volume)
	case a.replacesClaim():
		return a.checkReplaceable(ctx, a.claim)
	case a.Replace && len(a.chosen) > 0:
		return a.checkUnused(ctx, a.Namespace, a.Claim)
	}
	return nil
}

// checkNotTaken fails if the volume belongs to another claim that still exists.
func (a *adopter) checkNotTaken(ctx context.Context) error {
	ref := a.v.claim()
	if ref == nil || ref.Namespace == a.Namespace && ref.Name == a.Claim {
		return nil
	}
	owner, err := a.findClaim(ctx, ref.Namespace, ref.Name)
	if owner != nil && owner.UID == ref.UID {
		return fmt.Errorf("volume %s belongs to PVC %s/%s; to point that PVC to the data, run: holt volume adopt %[1]s %[3]s -n %[2]s",
			a.Volume, ref.Namespace, ref.Name)
	}
	return err
}

// checkNewClaim fails if the claim cannot be created, for example because of a quota.
func (a *adopter) checkNewClaim(ctx context.Context) error {
	var namespace corev1.Namespace
	err := a.API.Get(ctx, namespaces, "", a.Namespace, &namespace)
	switch {
	case apierrors.IsNotFound(err):
		return fmt.Errorf("the namespace %s does not exist; create it first with: kubectl create namespace %[1]s", a.Namespace)
	case err != nil:
		return err
	case namespace.DeletionTimestamp != nil:
		return fmt.Errorf("the namespace %s is being deleted; wait until it is gone and create it again, or choose another with -n", a.Namespace)
	}
	if err := a.tryCreate(ctx, a.newClaim()); err != nil {
		return fmt.Errorf("nothing was changed, because PVC %s cannot be created: %w", a.Claim, err)
	}
	return nil
}

// bind gives the claim the volume, and waits until it is Bound.
func (a *adopter) bind(ctx context.Context) error {
	switch {
	case a.claim == nil:
		if err := a.API.Create(ctx, claims, a.newClaim()); err != nil && !apierrors.IsAlreadyExists(err) {
			return err
		}
	case a.replacesClaim():
		if err := a.replace(ctx); err != nil {
			return err
		}
	}
	if err := a.forgetNextClaim(ctx, a.Namespace, a.Claim); err != nil {
		return err
	}
	return await(ctx, stepTimeout, func(ctx context.Context) error {
		claim, err := a.Cluster.claim(ctx, a.Namespace, a.Claim)
		switch {
		case err != nil:
			return err
		case claim.Spec.VolumeName != "" && claim.Spec.VolumeName != a.Volume:
			return finalError{fmt.Errorf("PVC %s got volume %s in the meantime; stop its pods, and pass --replace", a.Claim, claim.Spec.VolumeName)}
		case claim.Status.Phase != corev1.ClaimBound:
			return fmt.Errorf("PVC %s is still %s; see holt why -n %s pvc/%[1]s", a.Claim, claim.Status.Phase, a.Namespace)
		}
		return nil
	})
}

// newClaim returns a claim for the volume, whose PersistentVolume need not exist yet.
func (a *adopter) newClaim() *corev1.PersistentVolumeClaim {
	claim := &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: a.Namespace, Name: a.Claim, Annotations: a.marks},
		Spec: corev1.PersistentVolumeClaimSpec{
			VolumeName:       a.Volume,
			StorageClassName: new(a.class()),
			VolumeMode:       new(a.volumeMode()),
			AccessModes:      []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources:        corev1.VolumeResourceRequirements{Requests: storage(a.bytes())},
		},
	}
	if a.v.pv != nil {
		claim.Spec.AccessModes = a.v.pv.Spec.AccessModes
	}
	if a.saved == nil {
		return claim
	}
	claim.ObjectMeta = successor(a.saved).ObjectMeta
	maps.Copy(claim.Annotations, a.marks)
	if a.saved.Spec.VolumeName == a.Volume { // the requests for another volume may not fit this one
		claim.Spec = a.saved.Spec
	}
	return claim
}

// replace creates the claim again for the adopted volume. It retains the claim's old volume first.
func (a *adopter) replace(ctx context.Context) error {
	var retained *corev1.PersistentVolume
	err := a.changeVolume(ctx, a.claim.Spec.VolumeName, func(pv *corev1.PersistentVolume) error {
		// The author of a claim can name a volume that belongs to somebody else.
		if ref := pv.Spec.ClaimRef; ref != nil && ref.UID == a.claim.UID {
			pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
			delete(pv.Annotations, adoptingAnnotation)
			retained = pv
		}
		return nil
	})
	switch {
	case err != nil && !apierrors.IsNotFound(err):
		return err
	case retained == nil:
	case isLocal(retained) || hasRecord(retained):
		a.notef("Keeping volume %s, which PVC %s has used so far. If you do not need it, run: holt volume discard %[1]s", retained.Name, a.Claim)
	default:
		a.notef("Keeping volume %s, which PVC %s has used so far. Its reclaim policy is Retain.", retained.Name, a.Claim)
	}
	next := successor(a.claim)
	next.Spec.VolumeName = a.Volume
	maps.Copy(next.Annotations, a.marks)
	return a.replaceClaim(ctx, a.claim, next)
}

// finish restores the volume's reclaim policy, and deals with the pods that are waiting for the volume on a node without it.
func (a *adopter) finish(ctx context.Context) error {
	if a.v.pv.Annotations[adoptingAnnotation] != "" {
		err := a.changeVolume(ctx, a.Volume, func(pv *corev1.PersistentVolume) error {
			if err := a.checkReserved(pv); err != nil {
				return err
			}
			policy := corev1.PersistentVolumeReclaimPolicy(pv.Annotations[adoptingAnnotation])
			pv.Spec.PersistentVolumeReclaimPolicy = cmp.Or(policy, pv.Spec.PersistentVolumeReclaimPolicy)
			delete(pv.Annotations, adoptingAnnotation)
			return nil
		})
		if err != nil {
			return fmt.Errorf("restore the reclaim policy: %w; run the command again", err)
		}
	}
	a.notef("PVC %s/%s now uses volume %s on %s.", a.Namespace, a.Claim, a.Volume, describeNodes(a.v.nodes()))
	switch {
	case len(a.chosen) == 2:
		a.Note("Pods can use it once the two replicas have connected and agreed on which is newer; see holt volume list.")
	case len(a.chosen) == 0 && !a.disks.Usable(a.v.records()):
		a.Note("Pods cannot use it yet, because " + explain(a.disks.Health(a.v.records())))
	}

	users, err := a.podsOf(ctx, a.Namespace, a.Claim)
	for _, pod := range users {
		node := pod.Spec.NodeName
		if podrules.HasEnded(&pod) || a.v.isOn(node) {
			continue
		}
		err = errors.Join(err, a.removePod(ctx, &pod))
		if a.disks.Exists(node) && !a.disks.Ready(node) {
			a.notef("Node %s is not Ready, so the deletion of pod %s cannot finish until that node is back. "+
				"If the machine is gone or was renamed, run: kubectl delete node %[1]s", node, pod.Name)
		}
	}
	return err
}

// removePod deletes a pod on a node without the data, unless no controller would replace it.
func (a *adopter) removePod(ctx context.Context, pod *corev1.Pod) error {
	if pod.DeletionTimestamp != nil {
		return nil
	}
	if metav1.GetControllerOf(pod) == nil {
		a.notef("Pod %s is on node %s, which does not have the data. Delete it and create it again.", pod.Name, pod.Spec.NodeName)
		return nil
	}
	a.notef("Deleting pod %s on node %s, so that its replacement runs where the data is.", pod.Name, pod.Spec.NodeName)
	err := a.API.Delete(ctx, pods, pod.Namespace, pod.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}
