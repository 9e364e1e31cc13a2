package volume

import (
	"context"

	corev1 "k8s.io/api/core/v1"
)

var secretType = volumeType{
	name:   "secret",
	plugin: "secret",
	is:     func(v *corev1.Volume) bool { return v.Secret != nil },
	setUp: setUpFiles(memory, func(ctx context.Context, b *bundle, r request) error {
		v := r.volume.Secret
		return b.fromSecret(ctx, v.SecretName, v.Items, v.DefaultMode, v.Optional)
	}),
	usable:   filled,
	readOnly: always,
}

func (b *bundle) fromSecret(ctx context.Context, name string, items []corev1.KeyToPath, mode *int32, optional *bool) error {
	s, err := readObject(ctx, b, "secrets", name, b.set.node.Source.Secret)
	if err != nil && !optionalMissing(err, optional) {
		return err
	}
	var data map[string][]byte
	if err == nil {
		data = s.Data
	}
	return b.keys(data, items, mode, optional)
}
