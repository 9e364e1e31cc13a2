package rollout

import (
	"context"
	"encoding/json"
	"path"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
)

// withObjects is a cluster that has only the given nodes, ConfigMaps and volumes, by the last element of their paths.
type withObjects struct {
	*cluster
	objects map[string]any
}

func (c withObjects) Do(ctx context.Context, r client.Request, out any) error {
	if !strings.HasPrefix(r.Path, "/api") {
		return c.cluster.Do(ctx, r, out)
	}
	object, ok := c.objects[path.Base(r.Path)]
	if !ok {
		return apierrors.NewNotFound(corev1.Resource("objects"), r.Path)
	}
	data, _ := json.Marshal(object)
	return json.Unmarshal(data, out)
}

func nodesAt(addresses ...string) (list corev1.NodeList) {
	for i, address := range addresses {
		var node corev1.Node
		node.Name = string(rune('x' + i))
		node.Annotations = map[string]string{localvolume.PathAnnotation: "/data"}
		node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}
		list.Items = append(list.Items, node)
	}
	return list
}

func TestADryRunAnnouncesTheDefaultsThatApply(t *testing.T) {
	const (
		trash   = "the trash is turned on"
		pods    = "because node y uses a public address"
		volumes = "replicated volumes are encrypted (1 in all)"
	)
	public := nodesAt("10.0.0.1", "203.0.113.2")
	private := nodesAt("10.0.0.1", "10.0.0.2")
	records := copies.List{Items: []copies.VolumeCopies{
		{Spec: copies.Spec{Mirror: &copies.Mirror{Primary: "x"}, Copies: []copies.Copy{{Node: "x"}, {Node: "y"}}}},
		{Spec: copies.Spec{Copies: []copies.Copy{{Node: "y"}}}},
	}}
	for name, test := range map[string]struct {
		objects map[string]any
		want    string
	}{
		"public":          {map[string]any{"nodes": public, "volumecopies": records}, trash + pods + volumes},
		"private":         {map[string]any{"nodes": private, "volumecopies": records}, trash},
		"never":           {map[string]any{"nodes": public, "volumecopies": records, nodenet.ConfigMap: nodenet.EncryptNever.Setting()}, trash},
		"always":          {map[string]any{"nodes": private, "volumecopies": records, nodenet.ConfigMap: nodenet.EncryptAlways.Setting()}, trash + volumes},
		"the trash is on": {map[string]any{"nodes": public, volumedata.TrashName: volumedata.TrashSetting(1)}, pods},
		"done before":     {map[string]any{"nodes": public, safedefaults.ConfigMap: safedefaults.Marker()}, ""},
	} {
		c, o := newCluster()
		o.DryRun = true
		var out strings.Builder
		testkit.Must(t, Run(t.Context(), withObjects{c, test.objects}, o, &out))
		for _, text := range []string{trash, pods, volumes} {
			if strings.Contains(out.String(), text) != strings.Contains(test.want, text) {
				t.Errorf("%s: %q is missing or misplaced in:\n%s", name, text, &out)
			}
		}
	}
}
