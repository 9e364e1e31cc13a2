package csi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
)

// publication holds everything that goes into the driver's requests during one attempt to publish or expand a volume.
type publication struct {
	*Volume
	source *corev1.CSIPersistentVolumeSource
	spec   storagev1.CSIDriverSpec
	driver *driver
	can    map[capability]bool
	record record
	shared *nodeVolume
	// context is the publish context that the attacher received from the driver.
	context map[string]string
}

// prepare asks the API and the driver how the volume is to be published.
// Its last step registers the pod as a user of the volume, so an error leaves nothing to undo.
func (n *Node) prepare(ctx context.Context, v *Volume) (_ *publication, err error) {
	p := &publication{Volume: v, source: v.csiSource()}
	if p.driver, err = n.driver(ctx, p.source.Driver); err != nil {
		return nil, err
	}
	if p.spec, err = n.driverSpec(ctx, p.source.Driver); err != nil {
		return nil, err
	}
	mode := storagev1.VolumeLifecyclePersistent
	modes := p.spec.VolumeLifecycleModes
	if len(modes) == 0 {
		modes = []storagev1.VolumeLifecycleMode{mode}
	}
	if v.Inline != nil {
		mode = storagev1.VolumeLifecycleEphemeral
	}
	if !slices.Contains(modes, mode) {
		return nil, fmt.Errorf("volume mode %q not supported by driver %s: the volumeLifecycleModes of its CSIDriver are %q", mode, p.source.Driver, modes)
	}
	if p.can, err = p.driver.capabilities(ctx); err != nil {
		return nil, err
	}
	staging, target := n.paths(v)
	p.record = record{volumeID: v.id(), Name: v.Name(), Mode: string(mode), Target: target}
	if v.Persistent != nil && p.can[canStage] {
		p.record.Staging = staging
	}
	if v.Persistent != nil && ptr.Deref(p.spec.AttachRequired, true) {
		p.record.Attachment = attachment.Name(p.source, n.cfg.Name)
	}
	if slices.Contains(v.accessModes(), corev1.ReadWriteOncePod) {
		p.shared, err = n.useAlone(v.id(), v.Pod.UID)
		return p, err
	}
	p.shared = n.use(v.id(), v.Pod.UID)
	return p, nil
}

func (p *publication) capability() (c volumeCapability) {
	switch mode := p.accessModes()[0]; {
	case mode == corev1.ReadOnlyMany:
		c.AccessMode.Mode = multiNodeReaderOnly
	case mode == corev1.ReadWriteMany:
		c.AccessMode.Mode = multiNodeMultiWriter
	case !p.can[canLimitWriter]:
		c.AccessMode.Mode = singleNodeWriter
	case mode == corev1.ReadWriteOncePod:
		c.AccessMode.Mode = singleNodeSingleWriter
	default:
		c.AccessMode.Mode = singleNodeMultiWriter
	}
	if p.block() {
		c.Block = &grpc.Empty{}
		return c
	}
	c.Mount = &mountVolume{FSType: p.source.FSType}
	if p.Persistent != nil {
		c.Mount.Flags = p.Persistent.Spec.MountOptions
	}
	if group := p.fsGroup(); group != nil && p.can[canMountGroup] {
		c.Mount.Group = strconv.FormatInt(*group, 10)
	}
	return c
}

// needsFSGroup reports whether the agent must change the owner of the files, by the driver's fsGroupPolicy.
func (p *publication) needsFSGroup() bool {
	if p.fsGroup() == nil || p.readOnly() || p.can[canMountGroup] {
		return false
	}
	policy := ptr.Deref(p.spec.FSGroupPolicy, storagev1.ReadWriteOnceWithFSTypeFSGroupPolicy)
	if policy != storagev1.ReadWriteOnceWithFSTypeFSGroupPolicy {
		return policy == storagev1.FileFSGroupPolicy
	}
	modes := p.accessModes()
	return p.source.FSType != "" && (slices.Contains(modes, corev1.ReadWriteOnce) || slices.Contains(modes, corev1.ReadWriteOncePod))
}

// keyPrefix begins the keys that the agent adds to a volume's attributes and secrets. Drivers trust these keys.
const keyPrefix = "csi.storage.k8s.io/"

// publishRequest builds the NodePublishVolume request.
func (n *Node) publishRequest(ctx context.Context, p *publication) (r publishRequest, err error) {
	r = publishRequest{
		VolumeID: p.record.Handle, PublishContext: p.context, Capability: p.capability(), ReadOnly: p.readOnly(),
		StagingPath: n.cfg.Paths.ForPods(p.record.Staging), TargetPath: n.cfg.Paths.ForPods(p.record.Target), VolumeContext: map[string]string{},
	}
	maps.Copy(r.VolumeContext, p.source.VolumeAttributes)
	if ptr.Deref(p.spec.PodInfoOnMount, false) {
		for key, value := range map[string]string{"pod.name": p.Pod.Name, "pod.namespace": p.Pod.Namespace, "pod.uid": string(p.Pod.UID),
			"serviceAccount.name": p.Pod.Spec.ServiceAccountName, "ephemeral": strconv.FormatBool(p.Inline != nil)} {
			r.VolumeContext[keyPrefix+key] = value
		}
	}
	r.Secrets, err = n.secrets(ctx, p.source.NodePublishSecretRef)
	if err != nil || len(p.spec.TokenRequests) == 0 {
		return r, err
	}
	into := r.VolumeContext
	if ptr.Deref(p.spec.ServiceAccountTokenInSecrets, false) {
		into = r.Secrets
	}
	into[keyPrefix+"serviceAccount.tokens"], err = p.tokens(ctx)
	return r, err
}

// tokens returns the JSON of the tokens that the driver asks for, by their audiences.
func (p *publication) tokens(ctx context.Context) (_ string, err error) {
	tokens := map[string]authenticationv1.TokenRequestStatus{}
	for _, want := range p.spec.TokenRequests {
		lifetime := time.Duration(ptr.Deref(want.ExpirationSeconds, 3600)) * time.Second
		if tokens[want.Audience], err = p.Token(ctx, want.Audience, lifetime); err != nil {
			return "", fmt.Errorf("request a token for the audience %q: %w", want.Audience, err)
		}
	}
	text, err := json.Marshal(tokens)
	return string(text), err
}

// secrets returns the data of a Secret. It is empty if ref is nil.
func (n *Node) secrets(ctx context.Context, ref *corev1.SecretReference) (map[string]string, error) {
	data := map[string]string{}
	if ref == nil {
		return data, nil
	}
	var secret corev1.Secret
	if err := n.cfg.API.Get(ctx, secretsGVR, ref.Namespace, ref.Name, &secret); err != nil {
		return nil, fmt.Errorf("read the Secret %s/%s: %w", ref.Namespace, ref.Name, err)
	}
	for key, value := range secret.Data {
		if !utf8.Valid(value) {
			return nil, fmt.Errorf("the key %q in the Secret %s/%s contains binary data, but CSI allows only text", key, ref.Namespace, ref.Name)
		}
		data[key] = string(value)
	}
	return data, nil
}
