package volume

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/agent/volume/sized"
)

// Source provides the content of volumes. For a missing object, it returns an error that satisfies apierrors.IsNotFound.
type Source interface {
	ConfigMap(ctx context.Context, pod *corev1.Pod, name string) (*corev1.ConfigMap, error)
	Secret(ctx context.Context, pod *corev1.Pod, name string) (*corev1.Secret, error)
	// Token requests a token for the pod's service account that is bound to the pod. An empty audience means the API
	// server.
	Token(ctx context.Context, pod *corev1.Pod, audience string, lifetime time.Duration) (Token, error)
	// Volume returns the PersistentVolume of one of the pod's claims, once the claim is bound and can be mounted on this
	// node.
	Volume(ctx context.Context, pod *corev1.Pod, v *corev1.Volume) (*corev1.PersistentVolume, error)
}

// Certificates is the API of trust bundles and pod certificates. Errors are the API's.
type Certificates interface {
	// TrustBundles lists the ClusterTrustBundles that match both selectors.
	TrustBundles(ctx context.Context, byField fields.Selector, byLabel labels.Selector) ([]certificatesv1.ClusterTrustBundle, error)
	// RequestCertificate creates a PodCertificateRequest with the PKCS#10 request stub, and returns its name.
	RequestCertificate(ctx context.Context, pod *corev1.Pod, want *corev1.PodCertificateProjection, stub []byte) (string, error)
	CertificateRequest(ctx context.Context, namespace, name string) (*certificatesv1.PodCertificateRequest, error)
}

// Token is a service account token and its expiry time.
type Token struct {
	Value   string
	Expires time.Time
}

// Fields returns the content of a downward API file.
type Fields func(item *corev1.DownwardAPIVolumeFile) (string, error)

const (
	// rereadInterval is how often a volume's files are compared with their sources, as in Kubernetes.
	rereadInterval = time.Minute
	// maxJitter keeps the nodes of a cluster from refreshing their volumes at the same time.
	maxJitter = 10 * time.Second
)

// Node is what the volumes of all pods share.
type Node struct {
	Source Source
	Cache  *Cache
	// Certificates is needed only by pods that mount trust bundles or pod certificates, and CSI and Sized only by pods with
	// such volumes.
	Certificates Certificates
	CSI          *csi.Node
	Sized        *sized.Manager
	Paths        nodepaths.Paths
	// Observe is called after each attempt to set up or update a volume, from any goroutine.
	Observe func(plugin string, began time.Time, err error)
}

// Set is the volumes of one pod.
type Set struct {
	node            Node
	pod             types.UID
	dir, kubeletDir string
	wake            func()
	log             *slog.Logger
	jobs            map[string]*job // by volume
	tokens          map[sourceKey]heldToken
	credentials     map[sourceKey]*credential
	sizes           map[string]int         // of the written files, by volume
	digests         map[string]filesDigest // of the written files, by volume
	updated         time.Time              // when the last Make or Refresh ended
}

// New returns the Set for a pod. dir is the set's own directory, inside the agent's data directory. wake is called, from
// any goroutine, when another call to Make would return something new.
func New(node Node, pod types.UID, dir string, wake func(), log *slog.Logger) *Set {
	return &Set{
		node:        node,
		pod:         pod,
		dir:         dir,
		kubeletDir:  filepath.Join(node.Paths.Pods(), string(pod)),
		wake:        wake,
		log:         log,
		jobs:        map[string]*job{},
		tokens:      map[sourceKey]heldToken{},
		credentials: map[sourceKey]*credential{},
		sizes:       map[string]int{},
		digests:     map[string]filesDigest{},
	}
}

// ForgetTokens makes the next Make ask for new tokens. The files keep the old tokens until it gets them.
func (s *Set) ForgetTokens() { clear(s.tokens) }

// Made is the result of Make.
type Made struct {
	// Places holds the path of each volume by name, including volumes that failed. The path of an image volume is empty.
	Places map[string]string
	// Next is when to call Refresh. The zero time means never.
	Next time.Time
	// Empty is true if a volume is unusable: either its files could not be written and there are no earlier ones, or it is
	// an external volume that could not be mounted.
	Empty bool
	// Pending is true while an external volume is still being mounted. The set calls wake when that attempt has finished.
	Pending bool
}

// Make sets up the pod's volumes, or brings them up to date. If one volume fails, the others are still set up. The
// goroutines of external volumes run until ctx is canceled or Stop is called.
func (s *Set) Make(ctx context.Context, pod *corev1.Pod, fields Fields) (Made, error) {
	return s.update(ctx, request{set: s, pod: pod, fields: fields})
}

// Refresh is Make for a pod that has not changed, at Made.Next. It may take ConfigMaps and Secrets from the node's Cache.
func (s *Set) Refresh(ctx context.Context, pod *corev1.Pod, fields Fields) (Made, error) {
	return s.update(ctx, request{set: s, pod: pod, fields: fields, sharedAfter: s.updated})
}

// update sets up each volume of the pod. A volume that fails does not stop the others, and the error lists every failure.
// The result is valid even with an error.
func (s *Set) update(ctx context.Context, r request) (Made, error) {
	defer func() { s.updated = time.Now() }()
	made := Made{Places: map[string]string{}}
	var errs []error
	for i := range r.pod.Spec.Volumes {
		v := &r.pod.Spec.Volumes[i]
		t := typeOf(v)
		began := time.Now()
		r.volume = v
		r.kind = t
		r.entry = filepath.Join(s.dir, v.Name)
		place, next, err := t.setUp(ctx, r)
		made.Places[v.Name] = place // even after an error, because the volume may still hold usable files
		if !t.external {
			s.node.Observe(t.pluginAt(place), began, err)
		}
		if err == errPending {
			made.Pending = true
		} else if err != nil {
			errs = append(errs, fmt.Errorf("volume %q: %w", v.Name, err))
			// usable returns false if it cannot examine the place.
			if t.external || (t.usable != nil && !t.usable(place)) {
				made.Empty = true
			}
		}
		if !next.IsZero() && (made.Next.IsZero() || next.Before(made.Next)) {
			made.Next = next
		}
	}
	return made, errors.Join(errs...)
}

func fsGroup(pod *corev1.Pod) *int64 {
	if sc := pod.Spec.SecurityContext; sc != nil {
		return sc.FSGroup
	}
	return nil
}
