package volume

import (
	"context"

	corev1 "k8s.io/api/core/v1"
)

var downwardAPIType = volumeType{
	name:   "downwardAPI",
	plugin: "downward-api",
	is:     func(v *corev1.Volume) bool { return v.DownwardAPI != nil },
	setUp: setUpFiles(memory, func(_ context.Context, b *bundle, r request) error {
		return b.downward(r.volume.DownwardAPI.Items, r.volume.DownwardAPI.DefaultMode, r.fields)
	}),
	usable:   filled,
	readOnly: always,
}

func (b *bundle) downward(items []corev1.DownwardAPIVolumeFile, mode *int32, fields Fields) error {
	for i := range items {
		text, err := fields(&items[i])
		if err != nil {
			return err
		}
		if err := b.add(items[i].Path, []byte(text), items[i].Mode, mode); err != nil {
			return err
		}
	}
	return nil
}
