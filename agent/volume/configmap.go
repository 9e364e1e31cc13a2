package volume

import (
	"context"

	corev1 "k8s.io/api/core/v1"
)

var configMapType = volumeType{
	name:   "configMap",
	plugin: "configmap",
	is:     func(v *corev1.Volume) bool { return v.ConfigMap != nil },
	setUp: setUpFiles(disk, func(ctx context.Context, b *bundle, r request) error {
		v := r.volume.ConfigMap
		return b.fromConfigMap(ctx, v.Name, v.Items, v.DefaultMode, v.Optional)
	}),
	usable:   filled,
	readOnly: always,
}

func (b *bundle) fromConfigMap(ctx context.Context, name string, items []corev1.KeyToPath, mode *int32, optional *bool) error {
	m, err := readObject(ctx, b, "configmaps", name, b.set.node.Source.ConfigMap)
	if err != nil && !optionalMissing(err, optional) {
		return err
	}
	data := map[string][]byte{}
	if err == nil {
		for key, text := range m.Data {
			data[key] = []byte(text)
		}
		for key, content := range m.BinaryData {
			data[key] = content
		}
	}
	return b.keys(data, items, mode, optional)
}
