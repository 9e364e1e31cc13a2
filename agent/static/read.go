package static

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/yamlfile"
)

// maxFile bounds a manifest, in bytes, as the API bounds a request.
const maxFile = 3 << 20

// The annotations of static pods, as every client of Kubernetes knows them.
const (
	hashKey   = "kubernetes.io/config.hash"
	sourceKey = "kubernetes.io/config.source"
)

// Reader reads the manifests in a directory.
type Reader struct {
	dir, node string

	mu   sync.Mutex
	last map[string]*corev1.Pod // the result of the previous Read, by path; guarded by mu
}

// NewReader returns a Reader for the static pods of a node.
func NewReader(dir, node string) *Reader { return &Reader{dir: dir, node: node} }

// Read returns the pods in the order of their file names. It skips hidden files and subdirectories. A file that exists but
// cannot be read keeps the pod that it had before. The error lists the invalid and unreadable files, and the pods are
// returned along with it. The list is nil only if the directory cannot be read.
func (r *Reader) Read() ([]*corev1.Pod, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	entries, err := os.ReadDir(r.dir)
	if err != nil {
		return nil, fmt.Errorf("static pods: %w", err)
	}
	all := []*corev1.Pod{}
	byPath := map[string]*corev1.Pod{}
	var errs error
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			continue
		}
		path := filepath.Join(r.dir, e.Name())
		pod, err := readFile(path, r.node)
		if errors.Is(err, fs.ErrNotExist) { // a dangling link, or a file that was just removed
			continue
		}
		if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
			pod = r.last[path]
		}
		if pod != nil && slices.ContainsFunc(all, func(p *corev1.Pod) bool { return fullName(p) == fullName(pod) || p.UID == pod.UID }) {
			pod = nil
			err = errors.New("another file defines a pod with the same name or UID")
		}
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("static pods: %s: %w", path, err))
		}
		if pod != nil {
			all = append(all, pod)
			byPath[path] = pod
		}
	}
	r.last = byPath
	return all, errs
}

func fullName(p *corev1.Pod) types.NamespacedName {
	return types.NamespacedName{Namespace: p.Namespace, Name: p.Name}
}

// readFile reads one manifest. If the file has several documents, it returns both the first pod and an error, because the
// kubelet runs that pod too. It returns neither for anything but a regular file.
func readFile(path, node string) (*corev1.Pod, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxFile {
		return nil, fmt.Errorf("the file is larger than %d bytes", maxFile)
	}
	pod := &corev1.Pod{}
	parseErr := yamlfile.Unmarshal(data, pod)
	if parseErr != nil && !errors.Is(parseErr, yamlfile.ErrFurtherDocument) {
		return nil, parseErr
	}
	if pod.Kind != "Pod" || pod.APIVersion != "v1" {
		return nil, fmt.Errorf("the file has kind %q and apiVersion %q, but must be a v1 Pod", pod.Kind, pod.APIVersion)
	}
	if what := reference(pod); what != "" {
		return nil, fmt.Errorf("static pods may not reference %s", what)
	}
	complete(pod, data, path, node)
	if err := check(pod); err != nil {
		return nil, err
	}
	return pod, parseErr
}

// complete gives the pod its identity and the API's defaults. The UID hashes the file's bytes and not the defaulted spec, so
// a release with other defaults restarts no static pod.
func complete(pod *corev1.Pod, data []byte, path, node string) {
	if pod.UID == "" {
		sum := sha256.Sum256(fmt.Appendf(data, "\x00host:%s\x00file:%s", node, path))
		pod.UID = types.UID(hex.EncodeToString(sum[:16]))
	}
	pod.Name += "-" + strings.ToLower(node)
	if pod.Namespace == "" {
		pod.Namespace = metav1.NamespaceDefault
	}
	if pod.Annotations == nil {
		pod.Annotations = map[string]string{}
	}
	pod.Annotations[hashKey] = string(pod.UID)
	pod.Annotations[sourceKey] = "file"
	pod.Spec.NodeName = node
	// No taint on the node evicts a static pod.
	pod.Spec.Tolerations = append(pod.Spec.Tolerations, corev1.Toleration{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute})
	pod.OwnerReferences = nil
	pod.ResourceVersion = ""
	pod.CreationTimestamp = metav1.Time{}
	pod.DeletionTimestamp = nil
	pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
	podrules.DefaultPod(&pod.Spec)
	podrules.DefaultPodResources(&pod.Spec)
}

// check repeats the parts of the API's validation on which the node depends.
func check(pod *corev1.Pod) error {
	for _, name := range []string{pod.Name, pod.Namespace} {
		if msgs := validation.IsDNS1123Subdomain(name); len(msgs) > 0 {
			return fmt.Errorf("name %q: %s", name, msgs[0])
		}
	}
	if msgs := validation.IsDNS1123Subdomain(string(pod.UID)); len(msgs) > 0 {
		return fmt.Errorf("metadata.uid %q: %s", pod.UID, msgs[0])
	}
	if len(pod.Spec.Containers) == 0 {
		return errors.New("spec.containers: Required value")
	}
	if len(pod.Spec.EphemeralContainers) > 0 {
		return errors.New("spec.ephemeralContainers: static pods do not support ephemeral containers")
	}
	seen := map[string]bool{}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if msgs := validation.IsDNS1123Label(c.Name); len(msgs) > 0 || seen[c.Name] {
			return fmt.Errorf("container name %q: must be a valid DNS label, and unique within the pod", c.Name)
		}
		seen[c.Name] = true
		if c.Image == "" {
			return fmt.Errorf("container %q: image: Required value", c.Name)
		}
	}
	return nil
}

// reference returns a resource of the API that the pod refers to, or returns "".
func reference(pod *corev1.Pod) string {
	switch {
	case pod.Spec.ServiceAccountName != "" || pod.Spec.DeprecatedServiceAccount != "":
		return "serviceaccounts"
	case len(pod.Spec.ImagePullSecrets) > 0:
		return "secrets"
	case len(pod.Spec.ResourceClaims) > 0:
		return "resourceclaims"
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, e := range c.EnvFrom {
			if e.SecretRef != nil || e.ConfigMapRef != nil {
				return "secrets or configmaps"
			}
		}
		for _, e := range c.Env {
			if e.ValueFrom != nil && (e.ValueFrom.SecretKeyRef != nil || e.ValueFrom.ConfigMapKeyRef != nil) {
				return "secrets or configmaps"
			}
		}
	}
	for i := range pod.Spec.Volumes {
		if what := volumeReference(&pod.Spec.Volumes[i]); what != "" {
			return what
		}
	}
	return ""
}

func volumeReference(v *corev1.Volume) string {
	switch {
	case v.Secret != nil:
		return "secrets (via secret volumes)"
	case v.ConfigMap != nil:
		return "configmaps (via configmap volumes)"
	case v.PersistentVolumeClaim != nil, v.Ephemeral != nil:
		return "persistentvolumeclaims"
	case v.CSI != nil:
		return "csidrivers (via CSI volumes)"
	case v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool { return s.DownwardAPI == nil }):
		return "secrets, configmaps, serviceaccounts or clustertrustbundles (via projected volumes)"
	}
	return ""
}
