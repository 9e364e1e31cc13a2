package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
)

// problemTimeout is how long a restore may keep failing, or wait for its volume, before the command gives up. The cluster
// itself keeps trying.
const problemTimeout = 20 * time.Second

// Restore describes the restore of one claim.
type Restore struct {
	Namespace, Claim string
	Selection
	// To is the name of the new claim, and Class is its storage class. Both may be empty.
	To, Class string
	// Node is where a new volume is created. It may be empty.
	Node string
	// Confirm is called before an existing claim is changed. If it is nil, the restore goes into a new claim.
	Confirm func(question string) error
	// Safeguard, unless nil, takes a recovery point before the claim's data is replaced.
	Safeguard *Safeguard
}

// Restore restores a claim, and returns the name of the claim that has the data.
func (c Cluster) Restore(ctx context.Context, o Restore) (string, error) {
	listed, backup, err := c.choose(ctx, o.Namespace, o.Claim, o.Selection)
	if err != nil {
		return "", err
	}
	if o.Selection == (Selection{}) && o.Confirm == nil {
		backup = c.awaitedBackup(ctx, listed, backup)
	}
	if backup.Dump {
		return "", dumpError(listed, backup)
	}
	c.notef("Backup %s was taken at %s, and holds %s in %s.", backup.ID, formatTime(backup.Taken), formatBytes(backup.Bytes),
		formatCount(backup.Files, "file"))
	if isFromOtherNamespace(backup) {
		c.notef("It is from another namespace with the same name. The users of the present namespace will get its data.")
	}
	if o.Selection == (Selection{}) {
		c.noteNamesake(listed, backup)
	}
	if o.Confirm == nil {
		name := cmp.Or(o.To, defaultTarget(listed, backup))
		return name, c.restoreIntoNewClaim(ctx, o, name, backup)
	}
	point, err := c.restoreInPlace(ctx, o, backup)
	if err != nil {
		return "", err
	}
	if point != "" || backup.ID != listed.Backups[0].ID {
		c.notef("Until the PVC has been backed up again, a recovery of the cluster may bring back the replaced data. "+
			"To be sure, run: holt volume backup %s -n %s", o.Claim, o.Namespace)
	}
	return o.Claim, nil
}

// noteNamesake points to the backups of another volume under the claim's name. A claim that was deleted by mistake is often
// created again, and then its newest backup is of an empty volume. After a recovery, the present claim can be the older one.
func (c Cluster) noteNamesake(listed holtapi.BackedUpClaim, chosen holtapi.VolumeBackup) {
	at := slices.IndexFunc(listed.Backups, func(b holtapi.VolumeBackup) bool {
		return b.Volume != chosen.Volume && b.Taken.Before(chosen.Taken) && !isFromOtherNamespace(b)
	})
	if at < 0 {
		return
	}
	other := listed.Backups[at]
	text := "An earlier PVC had the same name. To restore its last backup"
	if other.Volume == listed.Volume {
		text = "That backup is of another PVC with the same name. To restore the present PVC's last backup"
	}
	c.notef("%s from %s instead, pass --backup %s.", text, formatTime(other.Taken), other.ID)
}

// awaitedBackup returns the backup that a claim is waiting for, which is not its newest after --restore-at. Otherwise it
// returns fallback.
func (c Cluster) awaitedBackup(ctx context.Context, listed holtapi.BackedUpClaim, fallback holtapi.VolumeBackup) holtapi.VolumeBackup {
	if listed.Protection == nil || listed.Protection.State != volumebackup.Restoring {
		return fallback
	}
	claim, _ := c.findClaim(ctx, listed.Namespace, listed.Name) // a later request reports the error
	request, _ := volumebackup.RestoreOf(claim)
	at := slices.IndexFunc(listed.Backups, func(b holtapi.VolumeBackup) bool { return b.ID == request.Backup && !b.Damaged })
	if at < 0 {
		return fallback
	}
	return listed.Backups[at]
}

// dumpError explains how to load a dump.
func dumpError(listed holtapi.BackedUpClaim, backup holtapi.VolumeBackup) error {
	steps := "Start the database on an empty volume. If the PVC has lost its data, delete the PVC and its pods to get one, and apply\n" +
		"your manifests again. Then load the output. For PostgreSQL, run:\n"
	if listed.Protection != nil && listed.Protection.State == volumebackup.Restoring {
		steps = fmt.Sprintf("Let the waiting pod start on an empty volume:\n  kubectl annotate pvc %s -n %s %s- %s-\n"+
			"When the database is ready, load the output. For PostgreSQL, run:\n",
			listed.Name, listed.Namespace, volumebackup.RestoreAnnotation, transfer.IncompleteAnnotation)
	}
	return fmt.Errorf("the backup from %s is the output of a command, which Holt cannot load.\n%s"+
		"  holt volume dump %s -n %s --backup %s | kubectl exec -i POD -n %[4]s -- psql -U postgres",
		formatTime(backup.Taken), steps, listed.Name, listed.Namespace, backup.ID)
}

// defaultTarget is the claim's own name if that is free or is being restored. Otherwise it adds the time of the backup.
func defaultTarget(listed holtapi.BackedUpClaim, backup holtapi.VolumeBackup) string {
	if listed.Protection == nil || listed.Protection.State == volumebackup.Restoring {
		return listed.Name
	}
	return listed.Name + "-" + backup.Taken.Local().Format("20060102-150405")
}

func requestFor(backup holtapi.VolumeBackup) volumebackup.Restore {
	return volumebackup.Restore{Backup: backup.ID, Volume: backup.Volume, Grant: backup.Grant}
}

func (c Cluster) restoreIntoNewClaim(ctx context.Context, o Restore, name string, backup holtapi.VolumeBackup) error {
	claim := &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: o.Namespace, Name: name, Annotations: requestFor(backup).Annotations()},
		Spec:       *backup.Spec.DeepCopy(),
	}
	if o.Class != "" {
		claim.Spec.StorageClassName = &o.Class
		fitRequest(claim, backup.Bytes)
	}
	// A namespace's admin may not read storage classes. The claim then shows what is wrong.
	class, provisioner, err := c.classOf(ctx, claim)
	switch {
	case err != nil:
	case !isBuiltIn(provisioner):
		return fmt.Errorf("a backup cannot be restored into the storage class %q; pass --storage-class with local, sized or replicated", class)
	case provisioner == localvolume.Provisioner && isBlockClaim(claim):
		return fmt.Errorf("the backup is of a Block volume, which the storage class %q cannot hold; pass --storage-class with sized or replicated", class)
	}
	node, err := c.nodeForRestore(ctx, o, backup)
	if err != nil {
		return err
	}
	claim.Annotations[selectednode.Annotation] = node
	claim, err = c.createClaim(ctx, claim)
	if apierrors.IsAlreadyExists(err) {
		claim, err = c.sameRestore(ctx, o.Namespace, name, backup)
	}
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("%w; create it first: kubectl create namespace %s", err, o.Namespace)
	}
	if err != nil {
		return err
	}
	if !volumebackup.IsRestoring(claim) {
		return c.withdraw(ctx, claim)
	}
	c.notef("Restoring into PVC %s. If you interrupt this command, the restore continues.", name)
	return c.awaitRestore(ctx, claim, backup)
}

// createClaim returns the claim as it was stored. Decoding into the argument would keep the annotations that admission has removed.
func (c Cluster) createClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim) (*corev1.PersistentVolumeClaim, error) {
	created := &corev1.PersistentVolumeClaim{}
	err := c.API.Do(ctx, client.Request{Method: http.MethodPost, Path: client.Path(claims, claim.Namespace, "", ""), Body: claim}, created)
	return created, err
}

// withdraw deletes a new claim whose request the server has changed, because its pods would start on an empty volume.
func (c Cluster) withdraw(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	options := metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(claim.UID))}
	if err := c.API.Delete(ctx, claims, claim.Namespace, claim.Name, options); err != nil {
		return fmt.Errorf("the server has created PVC %s without the request for a restore, so it stays empty; delete it, because that has failed: %w",
			claim.Name, err)
	}
	return errors.New("nothing was restored, because the server has removed the request from the new PVC; " +
		"check for admission webhooks that change the annotations of PVCs")
}

// fitRequest leaves room for a file system's own data, because the size of a local volume says nothing about its content.
func fitRequest(claim *corev1.PersistentVolumeClaim, bytes int64) {
	const step = 64 << 20
	needed := (bytes + bytes/4 + step) / step * step
	if !isBlockClaim(claim) && claim.Spec.Resources.Requests.Storage().Value() < needed {
		claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(needed, resource.BinarySI)}
	}
}

func (c Cluster) nodeForRestore(ctx context.Context, o Restore, backup holtapi.VolumeBackup) (string, error) {
	if o.Node == "" && backup.Node == "" {
		return "", errors.New("no node is available for the new volume; see kubectl get nodes, or choose one with --node")
	}
	if o.Node == "" {
		return backup.Node, nil
	}
	if _, err := c.readyNode(ctx, o.Node); err != nil && !apierrors.IsForbidden(err) {
		return "", err
	}
	return o.Node, nil
}

// sameRestore returns an existing claim if an earlier run of the same command has created it.
func (c Cluster) sameRestore(ctx context.Context, namespace, name string, backup holtapi.VolumeBackup) (*corev1.PersistentVolumeClaim, error) {
	claim, err := c.claim(ctx, namespace, name)
	if err != nil {
		return nil, err
	}
	if request, _ := volumebackup.RestoreOf(claim); request.Backup != backup.ID || request.Volume != backup.Volume {
		return nil, fmt.Errorf("PVC %s already exists; choose another name with --to, or replace the data of the original PVC with --in-place", name)
	}
	return claim, nil
}

// awaitRestore shows the progress of the restore that a claim has asked for.
func (c Cluster) awaitRestore(ctx context.Context, claim *corev1.PersistentVolumeClaim, backup holtapi.VolumeBackup) error {
	lastGood := time.Now()
	shownProblem := ""
	for sleep.For(ctx, pollInterval) {
		now, err := c.findClaim(ctx, claim.Namespace, claim.Name)
		if err == nil && (now == nil || now.UID != claim.UID || now.DeletionTimestamp != nil) {
			return fmt.Errorf("PVC %s was deleted during the restore", claim.Name)
		}
		if err == nil {
			if !volumebackup.IsRestoring(now) {
				return checkRestored(now, backup)
			}
			if problem := volumebackup.StatusOf(now).Problem; problem != "" && problem != shownProblem {
				shownProblem = problem
				c.notef("The restore has failed, and the cluster is trying again: %s", problem)
			}
			err = c.showRestore(now)
		}
		if err == nil {
			lastGood = time.Now()
		} else if time.Since(lastGood) > problemTimeout {
			return fmt.Errorf("%w\nThe cluster keeps trying, and holt volume backups -n %s shows how far it is. To give up, run: kubectl delete pvc %s -n %[2]s",
				err, claim.Namespace, claim.Name)
		}
	}
	return fmt.Errorf("interrupted; the restore continues, and holt volume backups -n %s shows how far it is", claim.Namespace)
}

// checkRestored fails unless the leader has filled the claim from the backup. A user can remove the request too.
func checkRestored(claim *corev1.PersistentVolumeClaim, backup holtapi.VolumeBackup) error {
	if from := volumebackup.LastRestore(claim); from.Backup == backup.ID && from.Volume == backup.Volume {
		return nil
	}
	return fmt.Errorf("the restore was canceled, because somebody has changed the annotations of PVC %s; see holt why pvc/%[1]s -n %s",
		claim.Name, claim.Namespace)
}

// showRestore returns an error if the restore is not making progress.
func (c Cluster) showRestore(claim *corev1.PersistentVolumeClaim) error {
	status := volumebackup.StatusOf(claim)
	switch {
	case status.Problem != "":
		return errors.New(status.Problem)
	case claim.Status.Phase != corev1.ClaimBound && claim.Annotations[selectednode.Annotation] == "":
		return fmt.Errorf("PVC %s has no node, so its restore begins when a pod that uses it has been scheduled; "+
			"see holt why pvc/%[1]s -n %s", claim.Name, claim.Namespace)
	case claim.Status.Phase != corev1.ClaimBound:
		return fmt.Errorf("PVC %s has no volume yet; see holt why pvc/%[1]s -n %s", claim.Name, claim.Namespace)
	case status == volumebackup.Status{}:
		return errors.New("the leader has not begun the restore; see holt status")
	}
	c.Progress("restoring", status.RestoredBytes, status.TotalBytes)
	return nil
}

// restoreInPlace gives the claim a new volume if its data is gone, as an import does. It returns the ID of the recovery point
// that it has taken, if any.
func (c Cluster) restoreInPlace(ctx context.Context, o Restore, backup holtapi.VolumeBackup) (point string, err error) {
	claim, err := c.claimToFill(ctx, o.Namespace, o.Claim)
	if apierrors.IsNotFound(err) {
		return "", fmt.Errorf("PVC %s does not exist; to create it from the backup, leave out --in-place", o.Claim)
	}
	if err != nil {
		return "", err
	}
	isIncomplete := claim.Annotations[transfer.IncompleteAnnotation] != ""
	if !isIncomplete { // otherwise its pods are only waiting
		if err := c.checkUnused(ctx, o.Namespace, o.Claim); err != nil {
			return "", err
		}
	}
	takesPoint := o.Safeguard != nil && !isIncomplete && !volumebackup.IsSystemNamespace(o.Namespace) && c.mayHaveData(ctx, claim)
	if takesPoint {
		c.notef("A recovery point of the namespace %s is taken first, so that you can undo this.", o.Namespace)
	}
	question := fmt.Sprintf("This replaces all data in PVC %s/%s, including everything that was written after %s.\nType yes to continue: ",
		o.Namespace, o.Claim, formatTime(backup.Taken))
	if err := o.Confirm(question); err != nil {
		return "", err
	}
	if takesPoint {
		point, err = o.Safeguard.Take(ctx, c, o.Namespace, holtapi.ReasonRestore)
		if err != nil {
			return "", err
		}
	}
	return point, c.replaceData(ctx, o, claim, backup)
}

// mayHaveData reports false only if the claim is known to have no data that a backup could save.
func (c Cluster) mayHaveData(ctx context.Context, claim *corev1.PersistentVolumeClaim) bool {
	if claim.Status.Phase != corev1.ClaimBound {
		return false
	}
	v, lookUpErr := c.lookUp(ctx, claim.Spec.VolumeName)
	disks, surveyErr := c.survey(ctx)
	if lookUpErr != nil || surveyErr != nil { // a namespace's admin may read neither
		return true
	}
	return v.records().Exists() && !disks.Lost(v.records())
}

func (c Cluster) replaceData(ctx context.Context, o Restore, old *corev1.PersistentVolumeClaim, backup holtapi.VolumeBackup) error {
	// A new claim has the request from the start, so the restore continues even if this command is killed.
	refill := Import{Node: o.Node, Overwrite: true, fallbackNode: backup.Node, annotations: requestFor(backup).Annotations()}
	claim, err := c.replaceIfLost(ctx, old, &refill)
	if err != nil {
		return err
	}
	isReplaced := claim.UID != old.UID
	if isReplaced && (volumebackup.IsRestoring(claim) || checkRestored(claim, backup) == nil) {
		return c.awaitRestore(ctx, claim, backup)
	}
	// A claim that has just been replaced may be bound already, although its node has not created the volume yet.
	if isReplaced || claim.Status.Phase == corev1.ClaimPending {
		return c.restoreIntoEmptyClaim(ctx, o, claim, backup)
	}
	query := backupQuery(o.Namespace, backup)
	query.Set(holtapi.ParamClaim, o.Claim)
	err = c.replacing(ctx, claim, func() error {
		_, err := c.run(ctx, holtapi.PathVolumeRestore, query, o.Claim)
		return err
	})
	if err != nil {
		return fmt.Errorf("%w\nThe PVC has either all of its old data or all of the backup. It is safe to run the command again", err)
	}
	return nil
}

func (c Cluster) restoreIntoEmptyClaim(ctx context.Context, o Restore, claim *corev1.PersistentVolumeClaim, backup holtapi.VolumeBackup) error {
	request := requestFor(backup)
	previous, _ := volumebackup.RestoreOf(claim)
	request.Retain = previous.Retain
	annotations := map[string]any{volumebackup.WaitForNodesAnnotation: nil}
	for key, value := range request.Annotations() {
		annotations[key] = value
	}
	if claim.Annotations[selectednode.Annotation] == "" {
		node, err := c.nodeForRestore(ctx, o, backup)
		if err != nil {
			return err
		}
		annotations[selectednode.Annotation] = node
	}
	if err := c.annotate(ctx, claim, annotations); err != nil {
		return err
	}
	return c.awaitRestore(ctx, claim, backup)
}
