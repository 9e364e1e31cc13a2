package volume

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
)

var projectedType = volumeType{
	name:   "projected",
	plugin: "projected",
	is:     func(v *corev1.Volume) bool { return v.Projected != nil },
	setUp: setUpFiles(memory, func(ctx context.Context, b *bundle, r request) error {
		return b.projected(ctx, r.volume.Projected, r.fields)
	}),
	usable:   filled,
	readOnly: always,
}

// projected adds the files of every source. It goes on after a source fails and returns all errors together, except that
// errTooLarge stops it at once.
func (b *bundle) projected(ctx context.Context, v *corev1.ProjectedVolumeSource, fields Fields) error {
	var errs []error
	for i := range v.Sources {
		s := &v.Sources[i]
		var err error
		switch {
		case s.ConfigMap != nil:
			err = b.fromConfigMap(ctx, s.ConfigMap.Name, s.ConfigMap.Items, v.DefaultMode, s.ConfigMap.Optional)
		case s.Secret != nil:
			err = b.fromSecret(ctx, s.Secret.Name, s.Secret.Items, v.DefaultMode, s.Secret.Optional)
		case s.DownwardAPI != nil:
			err = b.downward(s.DownwardAPI.Items, v.DefaultMode, fields)
		case s.ServiceAccountToken != nil:
			err = b.token(ctx, i, s.ServiceAccountToken, v.DefaultMode)
		case s.ClusterTrustBundle != nil:
			err = b.trustBundle(ctx, s.ClusterTrustBundle, v.DefaultMode)
		case s.PodCertificate != nil:
			err = b.podCertificate(ctx, i, s.PodCertificate, v.DefaultMode)
		}
		if errors.Is(err, errTooLarge) {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

const (
	// defaultLifetime applies to a token without expirationSeconds. The API sets that field, but a static pod never passes
	// through the API.
	defaultLifetime = time.Hour
	// maxAge is the age at which a token is replaced, however long it is valid.
	maxAge = 24 * time.Hour
	// tokenRetryDelay is the delay after a failed attempt to replace a token.
	tokenRetryDelay = 10 * time.Second
)

// sourceKey names one source of a projected volume.
type sourceKey struct {
	volume string
	source int
}

// heldToken is a token, and when it should be replaced.
type heldToken struct {
	Token
	renew time.Time
}

// token adds the file of a token.
func (b *bundle) token(ctx context.Context, source int, want *corev1.ServiceAccountTokenProjection, mode *int32) error {
	held, err := b.hold(ctx, sourceKey{b.volume, source}, want)
	if err != nil {
		return err
	}
	if held.renew.Before(b.next) {
		b.next = held.renew
	}
	return b.addPrivate(want.Path, []byte(held.Value), mode)
}

// addPrivate adds a file with a credential. As in Kubernetes, other users cannot read it if the pod names its user or group.
func (b *bundle) addPrivate(path string, content []byte, mode *int32) error {
	owner := soleUser(b.pod)
	if owner != nil || fsGroup(b.pod) != nil {
		private := int32(0o600)
		mode = &private
	}
	if err := b.add(path, content, mode); err != nil {
		return err
	}
	path = filepath.Clean(path)
	f := b.files[path]
	f.owner = owner
	b.files[path] = f
	return nil
}

// hold returns the pod's current token, or requests a new one when it is due. If that fails, it keeps the old token until
// it expires.
func (b *bundle) hold(ctx context.Context, key sourceKey, want *corev1.ServiceAccountTokenProjection) (heldToken, error) {
	held := b.set.tokens[key]
	now := time.Now()
	if held.Value != "" && now.Before(held.renew) {
		return held, nil
	}
	lifetime := defaultLifetime
	if want.ExpirationSeconds != nil {
		lifetime = time.Duration(*want.ExpirationSeconds) * time.Second
	}
	token, err := b.set.node.Source.Token(ctx, b.pod, want.Audience, lifetime)
	switch {
	case err == nil:
		held = heldToken{token, renewal(now, token, lifetime)}
	case held.Value == "" || !now.Before(held.Expires):
		return heldToken{}, err
	default:
		held.renew = now.Add(tokenRetryDelay)
	}
	b.set.tokens[key] = held
	return held, nil
}

// renewal returns when to replace a token: after 80% of its lifetime or after maxAge, whichever comes first, minus some
// jitter.
func renewal(now time.Time, t Token, lifetime time.Duration) time.Time {
	at := t.Expires.Add(-lifetime / 5)
	if day := now.Add(maxAge); day.Before(at) {
		at = day
	}
	return at.Add(-rand.N(maxJitter))
}

// soleUser returns the runAsUser that all of the pod's containers share, or nil if there is none.
func soleUser(pod *corev1.Pod) *int64 {
	var sole *int64
	contexts := []*corev1.SecurityContext{}
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			contexts = append(contexts, list[i].SecurityContext)
		}
	}
	for i := range pod.Spec.EphemeralContainers {
		contexts = append(contexts, pod.Spec.EphemeralContainers[i].SecurityContext)
	}
	for _, sc := range contexts {
		user := runAsUser(pod, sc)
		if user == nil || sole != nil && *sole != *user {
			return nil
		}
		sole = user
	}
	return sole
}

func runAsUser(pod *corev1.Pod, sc *corev1.SecurityContext) *int64 {
	if sc != nil && sc.RunAsUser != nil {
		return sc.RunAsUser
	}
	if sc := pod.Spec.SecurityContext; sc != nil {
		return sc.RunAsUser
	}
	return nil
}
