package admission

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/rand"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
)

// Where pods find the token of their account, as in Kubernetes.
const (
	defaultAccount  = "default"
	tokenVolume     = "kube-api-access-"
	tokenPath       = "/var/run/secrets/kubernetes.io/serviceaccount"
	tokenLifetime   = 60*60 + 7 // seconds
	rootCA          = "kube-root-ca.crt"
	volumeNameChars = 5
)

// A new namespace gets its default account a moment after it is created.
const (
	accountWait = time.Second
	accountPoll = 10 * time.Millisecond
)

// ServiceAccount returns the step that gives a new pod its ServiceAccount, along with the account's token and pull secrets.
// It rejects a pod whose account does not exist. The step corresponds to Kubernetes' ServiceAccount plugin.
func ServiceAccount(store Viewer, lin Linearizer) Step {
	f := &accountFinder{store, lin}
	return func(ctx context.Context, a *Attributes) error {
		pod, ok := a.Object.(*corev1.Pod)
		if !ok || a.Kind.GroupResource() != corev1.Resource("pods") {
			return nil
		}
		switch {
		case a.Operation == Create && a.Subresource == "":
			return f.admit(ctx, a, pod)
		case a.Operation == Update && a.Subresource == "ephemeralcontainers":
			return f.admitEphemeral(ctx, a, pod)
		}
		return nil
	}
}

// admit applies the pod's ServiceAccount to it. refuse turns a failed check into a Forbidden error, and returns nil for
// nil.
func (f *accountFinder) admit(ctx context.Context, a *Attributes, pod *corev1.Pod) error {
	if _, mirror := pod.Annotations[corev1.MirrorPodAnnotationKey]; mirror {
		return refuse(a, mirrorPod(pod))
	}
	if pod.Spec.ServiceAccountName == "" {
		pod.Spec.ServiceAccountName = defaultAccount
		pod.Spec.DeprecatedServiceAccount = defaultAccount
	}
	sa, err := f.find(ctx, a, pod.Spec.ServiceAccountName)
	if err != nil {
		return err
	}
	if automount(sa, pod) {
		mountToken(pod)
	}
	if len(pod.Spec.ImagePullSecrets) == 0 {
		pod.Spec.ImagePullSecrets = slices.Clone(sa.ImagePullSecrets)
	}
	if limitsSecrets(sa) {
		return refuse(a, mountable(sa, pod))
	}
	return nil
}

func (f *accountFinder) admitEphemeral(ctx context.Context, a *Attributes, pod *corev1.Pod) error {
	if pod.Spec.ServiceAccountName == "" {
		return refuse(a, fmt.Errorf("no service account specified for pod %s/%s", a.Namespace, pod.Name))
	}
	sa, err := f.find(ctx, a, pod.Spec.ServiceAccountName)
	if err != nil || !limitsSecrets(sa) {
		return err
	}
	// refuse returns nil if the check passes.
	return refuse(a, mountableEphemeral(sa, pod))
}

// refuse turns reason into a Forbidden error. It returns nil if reason is nil.
func refuse(a *Attributes, reason error) error {
	if reason == nil {
		return nil
	}
	return apierrors.NewForbidden(a.Kind.GroupResource(), name(a), reason)
}

// accountFinder finds the ServiceAccounts that pods refer to.
type accountFinder struct {
	store Viewer
	lin   Linearizer
}

// find looks up the account. If it is missing, find catches up with the log and looks again. A client's request also waits
// briefly for the default account, because the namespace may be brand new. A control loop does not wait, because it
// retries.
func (f *accountFinder) find(ctx context.Context, a *Attributes, account string) (*corev1.ServiceAccount, error) {
	key := fsm.Key{Resource: "serviceaccounts", Namespace: a.Namespace, Name: account}
	if o, ok := a.View.Get(key); ok {
		return o.Value.(*corev1.ServiceAccount), nil
	}
	if err := f.lin.Linearize(ctx); err != nil {
		return nil, err
	}
	o, ok := f.store.View().Get(key)
	if !ok && account == defaultAccount && a.User.Name != "" && !a.User.In(auth.ServersGroup) {
		// If the wait times out or ctx is canceled, the account is reported as not found.
		o, ok = f.await(ctx, key)
	}
	if !ok {
		return nil, refuse(a, fmt.Errorf("error looking up service account %s/%s: serviceaccount %q not found", a.Namespace, account, account))
	}
	return o.Value.(*corev1.ServiceAccount), nil
}

// await polls for the account. It returns false if accountWait passes or ctx is canceled first, and the caller reports the
// account as not found in both cases.
func (f *accountFinder) await(ctx context.Context, key fsm.Key) (*fsm.Object, bool) {
	ctx, cancel := context.WithTimeout(ctx, accountWait)
	defer cancel()
	tick := time.NewTicker(accountPoll)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, false
		}
		if o, ok := f.store.View().Get(key); ok {
			return o, true
		}
	}
}

// automount reports whether the pod gets a token. The pod's setting takes precedence over the account's.
func automount(sa *corev1.ServiceAccount, pod *corev1.Pod) bool {
	for _, setting := range []*bool{pod.Spec.AutomountServiceAccountToken, sa.AutomountServiceAccountToken} {
		if setting != nil {
			return *setting
		}
	}
	return true
}

// mountToken mounts the token volume in every container that has nothing else at tokenPath. It adds the volume to the pod
// if any container needs it.
func mountToken(pod *corev1.Pod) {
	i := slices.IndexFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return strings.HasPrefix(v.Name, tokenVolume) })
	name := tokenVolume + volumeSuffix(pod)
	if i >= 0 {
		name = pod.Spec.Volumes[i].Name
	}
	needed := false
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for j := range list {
			c := &list[j]
			if slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == tokenPath }) {
				continue
			}
			c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: name, ReadOnly: true, MountPath: tokenPath})
			needed = true
		}
	}
	if i < 0 && needed {
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{Projected: tokenSource()}})
	}
}

// volumeSuffix returns the suffix of the token volume's name. It is derived from the pod's UID, so a retry gets the same
// name.
func volumeSuffix(pod *corev1.Pod) string {
	h := fnv.New64a()
	h.Write([]byte(pod.UID)) // never fails
	return rand.SafeEncodeString(strconv.FormatUint(h.Sum64()|1<<63, 36))[:volumeNameChars]
}

// tokenSource holds what client libraries look for, with all defaults filled in.
func tokenSource() *corev1.ProjectedVolumeSource {
	mode := corev1.ProjectedVolumeSourceDefaultMode
	lifetime := int64(tokenLifetime)
	return &corev1.ProjectedVolumeSource{
		DefaultMode: &mode,
		Sources: []corev1.VolumeProjection{
			{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token", ExpirationSeconds: &lifetime}},
			{ConfigMap: &corev1.ConfigMapProjection{LocalObjectReference: corev1.LocalObjectReference{Name: rootCA},
				Items: []corev1.KeyToPath{{Key: "ca.crt", Path: "ca.crt"}}}},
			{DownwardAPI: &corev1.DownwardAPIProjection{Items: []corev1.DownwardAPIVolumeFile{{Path: "namespace",
				FieldRef: &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: "metadata.namespace"}}}}},
		},
	}
}

// mirrorPod rejects a mirror pod that refers to credentials. The node runs such a pod from a file, which the API does not
// control.
func mirrorPod(pod *corev1.Pod) error {
	if pod.Spec.ServiceAccountName != "" {
		return errors.New("a mirror pod may not reference service accounts")
	}
	if len(secretsOf(pod)) > 0 {
		return errors.New("a mirror pod may not reference secrets")
	}
	for _, v := range pod.Spec.Volumes {
		if v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool { return s.ServiceAccountToken != nil }) {
			return errors.New("a mirror pod may not use ServiceAccountToken volume projections")
		}
	}
	return nil
}
