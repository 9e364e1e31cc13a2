package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// k3sShop has a volume as k3s' provisioner makes it, and an Ingress of Traefik's class. Its values are a folder and a node.
const k3sShop = `{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: pvc-1, annotations: {pv.kubernetes.io/provisioned-by: rancher.io/local-path}}
spec:
  storageClassName: local-path
  persistentVolumeReclaimPolicy: Delete
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  claimRef: {namespace: shop, name: data}
  local: {path: %q}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%q]}]}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: shop}
spec: {storageClassName: local-path, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop, namespace: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      initContainers: [{name: read, image: "holt.local/toolbox:1", args: [cat, /data/stock], volumeMounts: [{name: data, mountPath: /data}]}]
      containers: [{name: web, image: "holt.local/whoami:1"}]
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
{apiVersion: v1, kind: Service, metadata: {name: shop, namespace: shop}, spec: {selector: {app: shop}, ports: [{port: 8080}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: shop}
spec:
  ingressClassName: traefik
  tls: [{hosts: [shop.example], secretName: shop-tls}]
  rules: [{host: shop.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 8080}}}}]}}]
`

// newLocalPathVolume is a patch that gives the pods a new claim of k3s' class.
const newLocalPathVolume = `{"spec": {"template": {"spec": {"volumes": [{"name": "new", "ephemeral": {"volumeClaimTemplate": {"spec":
{"storageClassName": "local-path", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}}}]}}}}`

// TestMovingFromK3s types the commands of docs/start/k3s.md. The cluster plays k3s first, and is emptied in between.
func TestMovingFromK3s(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Combined: true})
	page := openPage(t, c, "start/k3s.md")
	storage := t.TempDir()
	node := c.Servers()[0]
	testkit.Must(t, os.Chmod(storage, 0o755))
	testkit.Must(t, os.WriteFile(filepath.Join(storage, "stock"), []byte("seven otters"), 0o644))
	testkit.Must(t, os.WriteFile(filepath.Join(page.dir, "old.yaml"), fmt.Appendf(nil, k3sShop, storage, node.Name), 0o600))
	testkit.Must(t, os.Symlink(c.Local.Kubeconfig(), filepath.Join(page.dir, "k3s.yaml")))
	page.typeLine("kubectl apply -f old.yaml")
	page.typeLine("kubectl -n shop wait deploy/shop --for condition=Available")

	page.typeSection("Save the objects", "shop scaled")
	page.typeLine("kubectl delete namespace shop --ignore-not-found && kubectl delete pv --all")
	page.typeSection("Load the volumes", "pvc-1 created")
	page.typeSection("Load the namespace", "Bound")
	if out := page.typeLine("kubectl -n shop logs deploy/shop -c read"); !strings.Contains(out, "seven otters") {
		t.Errorf("the pod reads %q", out)
	}
	testkit.Must(t, harness.Await(within(t, 2*bound), "the site is served", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, bound/4)
		defer cancel()
		return newSiteClient(node.Address).once(ctx, "shop.example", "")
	}))
	page.typeLine("kubectl -n shop patch deploy/shop -p '" + newLocalPathVolume + "' && kubectl -n shop rollout status deploy/shop")
}
