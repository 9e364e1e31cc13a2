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

// Source is what volumes are filled from. An object that does not exist is an error for which apierrors.IsNotFound holds.
type Source interface {
	ConfigMap(ctx context.Context, namespace, name string) (*corev1.ConfigMap, error)
	Secret(ctx context.Context, namespace, name string) (*corev1.Secret, error)
	// Token asks for a token of the pod's account that is bound to the pod. No audience is the API's.
	Token(ctx context.Context, pod *corev1.Pod, audience string, lifetime time.Duration) (Token, error)
	// Volume is the persistent volume of a claim of the pod, once it is bound and can be mounted on this node.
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

// Token is the token of a service account, and when it ends.
type Token struct {
	Value   string
	Expires time.Time
}

// Fields gives what the downward API says in a file.
type Fields func(item *corev1.DownwardAPIVolumeFile) (string, error)

const (
	// reread is how old files may get before it is looked whether what they show has changed, as in Kubernetes.
	reread = time.Minute
	// spread keeps the volumes of many pods from being looked at at the same time.
	spread = 10 * time.Second
)

// Node is what the volumes of all pods share.
type Node struct {
	Source Source
	Cache  *Cache
	// Certificates is needed only by pods that mount trust bundles or pod certificates, and CSI and Sized only by pods with such volumes.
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
	sizes           map[string]int // of the written files, by volume
	updated         time.Time      // when the last Make or Refresh ended
}

// New makes the set of a pod. dir is a folder of its own, in the agent's data. Any goroutine calls wake when Make has news.
func New(node Node, pod types.UID, dir string, wake func(), log *slog.Logger) *Set {
	return &Set{node: node, pod: pod, dir: dir, kubeletDir: filepath.Join(node.Paths.Pods(), string(pod)), wake: wake, log: log,
		jobs: map[string]*job{}, tokens: map[sourceKey]heldToken{}, credentials: map[sourceKey]*credential{}, sizes: map[string]int{}}
}

// ForgetTokens makes the next Make ask for new tokens. The files keep the old tokens until it gets them.
func (s *Set) ForgetTokens() { clear(s.tokens) }

// Made is what Make has made.
type Made struct {
	// Places are the folders by the names of their volumes, of those that failed too. That of an image is empty.
	Places map[string]string
	// Next is when Make has to be called again; zero is never.
	Next time.Time
	// Empty says that a volume of files could not be made, and has none of an earlier time either; or that an external volume
	// could not be mounted.
	Empty bool
	// Pending says that an external volume is still being mounted. The set calls wake when that has ended.
	Pending bool
}

// Make makes the pod's volumes, or brings them up to date. With an error, what could be made is. The goroutines of
// external volumes run until ctx ends, or until Stop.
func (s *Set) Make(ctx context.Context, pod *corev1.Pod, fields Fields) (Made, error) {
	return s.update(ctx, request{set: s, pod: pod, fields: fields})
}

// Refresh is Make for a pod that has not changed, at Made.Next. It may take ConfigMaps and Secrets from the node's Cache.
func (s *Set) Refresh(ctx context.Context, pod *corev1.Pod, fields Fields) (Made, error) {
	return s.update(ctx, request{set: s, pod: pod, fields: fields, sharedAfter: s.updated})
}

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
		made.Places[v.Name] = place
		if !t.external {
			s.node.Observe(t.pluginAt(place), began, err)
		}
		if err == errPending {
			made.Pending = true
		} else if err != nil {
			errs = append(errs, fmt.Errorf("volume %q: %w", v.Name, err))
			made.Empty = made.Empty || t.external || t.usable != nil && !t.usable(place)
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
