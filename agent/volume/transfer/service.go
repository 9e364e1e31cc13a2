package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
)

// WorkDir is the name of the directory, beside the local volumes, that has a work directory for each transfer.
const WorkDir = ".transfers"

var (
	volumes = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
	claims  = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
)

// Images gives access to the node's disk images.
type Images interface {
	// Hold opens a volume without a pod. path is the directory that pods see, or a block device.
	Hold(ctx context.Context, name string, write bool) (path string, release func() error, err error)
	// SendImage and ReceiveImage call a function with the file of the node's copy, which stays unmounted and at its size.
	SendImage(ctx context.Context, name string, send func(file string) error) error
	ReceiveImage(ctx context.Context, name string, fill func(file string) error) error
	// KeepImage calls cancel only if the node still has the file of its copy.
	KeepImage(ctx context.Context, name string, cancel func() error) error
}

// Inventory looks after the data that no record uses. Package inventory implements it.
type Inventory interface {
	// Keep takes a volume's data out of the trash, if it is there.
	Keep(kind transfer.Kind, name string) error
	// PutReplaced moves the former directory of a local volume into the trash. If the trash is off or cannot take it, the
	// directory stays where it is, and there is no error.
	PutReplaced(ctx context.Context, dir string, label volumedata.Label) error
	// MakeRoom erases trash on the file system of dir, until enough reports true or no trash is left.
	MakeRoom(ctx context.Context, dir string, enough func() bool)
	// Bytes returns the space that the trash takes on the file system of dir.
	Bytes(dir string) int64
}

// Service transfers the volumes of one node. All fields are set before its first use.
type Service struct {
	API  *client.Client
	Node string
	// Dir has the directories of local volumes.
	Dir string
	// PodsDir has the pods' directories, in the kubelet's layout.
	PodsDir string
	Images  Images
	// BorrowImage opens a disk image for reading, whether or not pods use it. See sized.Manager.Borrow.
	BorrowImage func(ctx context.Context, name string) (path string, borrowed context.Context, release func() error, err error)
	Inventory   Inventory
	// Headroom returns how many bytes must stay free on a disk of this capacity to avoid evicting pods.
	Headroom func(capacity int64) int64
	// HasNode reports whether the cluster has a Node with this name.
	HasNode func(ctx context.Context, name string) (bool, error)
	Log     *slog.Logger

	held sync.Map // the purpose of each hold, by the volume's name
	// unsaved stands in for the work directories that did not fit on the disk. It has the localvolume.Move of each subject.
	unsaved sync.Map

	mu sync.Mutex
	// released is closed when any hold ends. It is nil until somebody asks for it.
	released chan struct{} // guarded by mu
}

// Hold keeps pods and transfers away from a volume until release is called. It fails if the volume is held already.
// purpose completes the words "is locked for".
func (s *Service) Hold(name, purpose string) (release func(), err error) {
	if other, busy := s.held.LoadOrStore(name, purpose); busy {
		return nil, transfer.Conflictf("volume %s is locked for %s on node %s; try again when that operation has finished (if it was interrupted, wait about a minute)", name, other, s.Node)
	}
	return func() { s.endHold(name) }, nil
}

func (s *Service) endHold(name string) {
	s.held.Delete(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.released != nil {
		close(s.released)
		s.released = nil
	}
}

// nextRelease returns a channel that is closed when the next hold ends.
func (s *Service) nextRelease() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.released == nil {
		s.released = make(chan struct{})
	}
	return s.released
}

// Admit returns an error unless a pod may mount the volume now. The caller has just read both objects from the API.
func (s *Service) Admit(ctx context.Context, claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) error {
	unlocked := s.nextRelease() // before looking for a hold, or its end could be missed
	if volumebackup.IsRestoring(claim) {
		message := fmt.Sprintf("PVC %s is being restored from a backup; the pod starts when its data is complete", claim.Name)
		return volume.LockedError{Message: message, Unlocked: unlocked}
	}
	if purpose, held := s.held.Load(pv.Name); held {
		message := fmt.Sprintf("PVC %s is locked for %s; the pod starts when that has finished", claim.Name, purpose)
		return volume.LockedError{Message: message, Unlocked: unlocked}
	}
	if claim.Annotations[transfer.IncompleteAnnotation] != "" {
		return fmt.Errorf("an import into claim %s has not finished; stop this pod first, and then run "+
			"holt volume import again, which says how to stop the pod safely", claim.Name)
	}
	moving := localvolume.MoveOf(pv).Active
	isImage := pv.Spec.CSI != nil && pv.Spec.CSI.Driver == copies.Driver
	if isImage {
		record, err := s.record(ctx, pv.Name)
		if err != nil {
			return err
		}
		moving = record.Spec.Arriving() != nil
	}
	if node := localvolume.NodeOf(pv); node != "" && node != s.Node {
		return fmt.Errorf("the volume of claim %s is on node %s; delete the pod, so that its replacement runs there", claim.Name, node)
	}
	if moving {
		return fmt.Errorf("claim %s is being moved; if holt volume move is no longer running, the move is cancelled within a minute", claim.Name)
	}
	switch {
	case localvolume.NodeOf(pv) != "":
		return s.prepareForPod(subject{transfer.Directory, pv.Name})
	case isImage:
		return s.prepareForPod(subject{transfer.Image, pv.Name})
	}
	return nil
}

func (s *Service) prepareForPod(v subject) error {
	if err := s.forgetRestore(v); err != nil {
		return err
	}
	return s.prepareForWrites(v)
}

// prepareForWrites withdraws every earlier permission to erase the volume's data, because the data is about to change.
func (s *Service) prepareForWrites(v subject) error {
	if err := s.forgetMove(v); err != nil {
		return err
	}
	return s.Inventory.Keep(v.kind, v.name)
}

// checkUnused fails if a pod uses the volume. The caller must hold the volume, so that Admit rejects any pod that arrives
// later. isHeldBack, unless nil, selects the claims whose pods do not count, because they cannot have started.
func (s *Service) checkUnused(ctx context.Context, name string, isHeldBack func(*corev1.PersistentVolumeClaim) bool) error {
	var pods corev1.PodList
	query := "fieldSelector=spec.nodeName%3D" + s.Node
	if err := s.API.Do(ctx, client.Request{Method: http.MethodGet, Path: "/api/v1/pods", Query: query}, &pods); err != nil {
		return err
	}
	for _, pod := range slices.DeleteFunc(pods.Items, func(pod corev1.Pod) bool { return podrules.HasEnded(&pod) }) {
		for _, claimName := range podrules.VolumeClaims(&pod) {
			// A claim that does not exist stays empty, and so matches no volume.
			var claim corev1.PersistentVolumeClaim
			if err := s.API.Get(ctx, claims, pod.Namespace, claimName, &claim); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
			isBound, err := s.isBoundTo(ctx, &claim, name)
			if err != nil {
				return err
			}
			if isBound && (isHeldBack == nil || !isHeldBack(&claim)) {
				return transfer.Conflictf("pod %s/%s uses the volume; stop it first", pod.Namespace, pod.Name)
			}
		}
	}
	// A force-deleted pod disappears from the API before its containers have stopped, so check the mounts too.
	places, err := s.mountPoints(name)
	if err != nil {
		return fmt.Errorf("check whether the volume is still mounted: %w", err)
	}
	if len(places) > 0 {
		return transfer.Conflictf("the volume is still mounted at %s; try again when its pod has stopped", places[0])
	}
	return nil
}

// isBoundTo reports whether the claim has the volume. The author of a claim can name any volume, so the volume's claimRef
// decides, as it does when a pod mounts the claim.
func (s *Service) isBoundTo(ctx context.Context, claim *corev1.PersistentVolumeClaim, name string) (bool, error) {
	if claim.Spec.VolumeName != name {
		return false, nil
	}
	pv, err := s.volume(ctx, name)
	switch {
	case apierrors.IsNotFound(err):
		return false, nil
	case apierrors.IsForbidden(err):
		// A node may read a disk image's PersistentVolume only if one of its pods uses the claim in claimRef. The server
		// may not have seen that pod yet, so a bound claim still counts.
		return claim.Status.Phase == corev1.ClaimBound, nil
	case err != nil:
		return false, fmt.Errorf("check which PVC has the volume: %w", err)
	}
	return pv.Spec.ClaimRef != nil && pv.Spec.ClaimRef.UID == claim.UID, nil
}

// otherPlugins are the directories of the volume types that never hold a local volume or a disk image. A pod's author
// chooses the names in them, and can choose the name of another namespace's PersistentVolume.
var otherPlugins = []string{
	"kubernetes.io~configmap", "kubernetes.io~downward-api", "kubernetes.io~empty-dir", "kubernetes.io~host-path",
	"kubernetes.io~image", "kubernetes.io~nfs", "kubernetes.io~projected", "kubernetes.io~secret", "kubernetes.io~unsupported",
}

// mountPoints returns the paths in PodsDir that match */volume*/*/NAME, except for inline CSI volumes and those in otherPlugins.
// Unlike filepath.Glob, it fails if a directory cannot be read, because overlooking a mount would let an import overwrite a
// volume that is in use.
func (s *Service) mountPoints(name string) ([]string, error) {
	paths := []string{s.PodsDir}
	for _, pattern := range []string{"*", "volume*", "*", name} {
		var matches []string
		for _, dir := range paths {
			entries, err := os.ReadDir(dir)
			if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
				continue
			}
			if err != nil {
				return nil, err
			}
			for _, e := range entries {
				// Match fails only on a malformed pattern, and a volume's name has no special characters.
				if ok, _ := filepath.Match(pattern, e.Name()); ok && !slices.Contains(otherPlugins, e.Name()) {
					matches = append(matches, filepath.Join(dir, e.Name()))
				}
			}
		}
		paths = matches
	}
	return slices.DeleteFunc(paths, isInlineCSIVolume), nil
}

// isInlineCSIVolume looks only into CSI directories, because in other directories the record could be a file of the volume.
func isInlineCSIVolume(dir string) bool {
	return filepath.Base(filepath.Dir(dir)) == csi.Plugin && csi.IsInline(dir)
}

func (s *Service) record(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	record := &copies.VolumeCopies{}
	return record, s.API.Get(ctx, copies.Resource, "", name, record)
}

func (s *Service) volume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv := &corev1.PersistentVolume{}
	return pv, s.API.Get(ctx, volumes, "", name, pv)
}
