package volume

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/internal/sleep"
)

const csiPlugin = "csi"

var csiType = volumeType{
	name:     "csi",
	plugin:   csiPlugin,
	is:       func(v *corev1.Volume) bool { return v.CSI != nil },
	external: true,
	readOnly: func(v *corev1.Volume) bool { return ptr.Deref(v.CSI.ReadOnly, false) },
	setUp:    inJob(func(ctx context.Context, r request) (string, error) { return mountCSI(ctx, r, nil) }),
}

// mountCSI publishes a PersistentVolume, or the request's inline volume if pv is nil.
func mountCSI(ctx context.Context, r request, pv *corev1.PersistentVolume) (string, error) {
	if r.set.node.CSI == nil {
		return "", errors.New("no CSI drivers are running on this node")
	}
	place, err := r.set.node.CSI.Publish(ctx, csiVolume(r, pv))
	if err == nil && pv != nil && isBlock(pv) {
		return r.set.linkDevice(csiPlugin, pv.Name, place)
	}
	return place, err
}

func csiVolume(r request, pv *corev1.PersistentVolume) *csi.Volume {
	v := &csi.Volume{Pod: r.pod, Persistent: pv, ReadOnly: r.claimReadOnly(),
		ApplyFSGroup: func(ctx context.Context, dir string) error { return applyFSGroup(ctx, r.pod, dir) },
		Token: func(ctx context.Context, audience string, lifetime time.Duration) (authenticationv1.TokenRequestStatus, error) {
			token, err := r.set.node.Source.Token(ctx, r.pod, audience, lifetime)
			return authenticationv1.TokenRequestStatus{Token: token.Value, ExpirationTimestamp: metav1.NewTime(token.Expires)}, err
		}}
	if pv == nil {
		v.Inline = r.volume
	}
	return v
}

// csiRefresh is the minimum interval between two checks of a published volume's claim and driver.
const csiRefresh = 20 * time.Second

// refreshCSI republishes and expands a mounted CSI volume until ctx is canceled. A failure is retried in the next round,
// and is logged only if it differs from the last one.
func refreshCSI(ctx context.Context, r request) {
	var v *csi.Volume
	if r.volume.CSI != nil {
		v = csiVolume(r, nil)
	}
	lastLogged := ""
	for sleep.For(ctx, csiRefresh+rand.N(maxJitter)) {
		var err error
		if v == nil {
			var pv *corev1.PersistentVolume
			pv, err = r.set.node.Source.Volume(ctx, r.pod, r.volume)
			if err == nil && pv.Spec.CSI != nil {
				v = csiVolume(r, pv)
			}
		}
		if v != nil {
			err = r.set.node.CSI.Refresh(ctx, v)
		}
		if err == nil {
			lastLogged = ""
		} else if ctx.Err() == nil && err.Error() != lastLogged {
			lastLogged = err.Error()
			r.set.log.Warn("cannot republish or expand a CSI volume", "volume", r.volume.Name, "error", err)
		}
	}
}
