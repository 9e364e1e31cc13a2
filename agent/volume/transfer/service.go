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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/linux/datadir"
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
	// HoldImage keeps the file of the node's copy unmounted, and at its size.
	HoldImage(ctx context.Context, name string) (file string, release func() error, err error)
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
	Log     *slog.Logger

	held sync.Map // the purpose of each hold, by the volume's name
}

// conflictf returns a Conflict error, which tells the command that nothing was changed.
func conflictf(format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: http.StatusConflict,
		Reason: metav1.StatusReasonConflict, Message: fmt.Sprintf(format, args...)}}
}

func (s *Service) hold(name, purpose string) (release func(), err error) {
	if other, busy := s.held.LoadOrStore(name, purpose); busy {
		return nil, conflictf("volume %s is locked for %s on node %s; try again when that operation has finished (if it was interrupted, wait about a minute)", name, other, s.Node)
	}
	return func() { s.held.Delete(name) }, nil
}

// Holds reports whether a transfer uses the volume. Its directory must not be reclaimed meanwhile.
func (s *Service) Holds(pv *corev1.PersistentVolume) bool {
	_, held := s.held.Load(pv.Name)
	return held
}

// Admit returns an error unless a pod may mount the volume now. The caller has just read both objects from the API.
func (s *Service) Admit(ctx context.Context, claim *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) error {
	if purpose, held := s.held.Load(pv.Name); held {
		return fmt.Errorf("a holt volume command has locked PVC %s for %s; the pod starts when that command has finished", claim.Name, purpose)
	}
	if claim.Annotations[transfer.IncompleteAnnotation] != "" {
		return fmt.Errorf("an import into claim %s has not finished; stop this pod first, for example with kubectl scale --replicas=0, "+
			"and then run holt volume import again", claim.Name)
	}
	moving := localvolume.MoveOf(pv).Active
	if pv.Spec.CSI != nil && pv.Spec.CSI.Driver == copies.Driver {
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
	return nil
}

// checkUnused fails if a pod uses the volume. The caller must hold the volume, so that Admit rejects any pod that arrives
// later.
func (s *Service) checkUnused(ctx context.Context, name string) error {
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
			if claim.Spec.VolumeName == name {
				return conflictf("pod %s/%s uses the volume; stop it first", pod.Namespace, pod.Name)
			}
		}
	}
	// A force-deleted pod disappears from the API before its containers have stopped, so check the mounts too.
	places, err := s.mountPoints(name)
	if err != nil {
		return fmt.Errorf("check whether the volume is still mounted: %w", err)
	}
	if len(places) > 0 {
		return conflictf("the volume is still mounted at %s; try again when its pod has stopped", places[0])
	}
	return nil
}

// mountPoints returns the paths in PodsDir that match */volume*/*/NAME. Unlike filepath.Glob, it fails if a directory cannot
// be read, because overlooking a mount would let an import overwrite a volume that is in use.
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
				if ok, _ := filepath.Match(pattern, e.Name()); ok {
					matches = append(matches, filepath.Join(dir, e.Name()))
				}
			}
		}
		paths = matches
	}
	return paths, nil
}

func (s *Service) record(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	record := &copies.VolumeCopies{}
	return record, s.API.Get(ctx, copies.Resource, "", name, record)
}

func (s *Service) volume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv := &corev1.PersistentVolume{}
	return pv, s.API.Get(ctx, volumes, "", name, pv)
}

func (s *Service) workDir(v subject) string {
	return filepath.Join(s.Dir, WorkDir, string(v.kind)+"."+v.name)
}

// begin makes the work directory, so that a restarted agent settles the transfer.
func (s *Service) begin(v subject) error {
	if err := os.MkdirAll(s.Dir, 0o711); err != nil {
		return err
	}
	if err := os.MkdirAll(s.workDir(v), 0o700); err != nil {
		return err
	}
	if err := datadir.Sync(filepath.Join(s.Dir, WorkDir)); err != nil {
		return err
	}
	return datadir.Sync(s.Dir)
}

// hasWorkDir reports whether a transfer of the volume has begun and is not settled yet. Unlike exists, it returns an error
// if it cannot tell, because the work directory is what allows a move to remove the volume's directory.
func (s *Service) hasWorkDir(v subject) (bool, error) {
	_, err := os.Lstat(s.workDir(v))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
