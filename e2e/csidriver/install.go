package csidriver

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"text/template"

	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// Name is the driver's name. With the side containers, a StorageClass has that name too.
	Name = "test.csi.holt.dev"
	// Namespace has the driver's pods: the DaemonSet csi-node and the Deployment csi-controller.
	Namespace = "csi"
	// OffLabel on a node removes the driver from that node.
	OffLabel = "csi.example.com/off"
)

//go:embed install.yaml
var manifest string

// Options say what is packed and installed.
type Options struct {
	// Program is the file that make csi builds.
	Program string
	// Sidecars is the folder of the real side containers, or empty.
	Sidecars string
	// AttachLimit is the most volumes that a node takes; 0 is no limit.
	AttachLimit int
	// RemoteNode is alone in a second zone, if it is set.
	RemoteNode string
}

// Driver is the installed driver.
type Driver struct {
	folder string
}

// Install applies the driver to a cluster that has its image, and waits until every agent has registered it.
func (o Options) Install(ctx context.Context, c *harness.Cluster) (Driver, error) {
	d := Driver{folder: filepath.Join(c.Local.Dir(), "csi")}
	var text bytes.Buffer
	values := map[string]any{"Options": o, "Name": Name, "Namespace": Namespace, "OffLabel": OffLabel, "Folder": d.folder}
	if err := template.Must(template.New("").Parse(manifest)).Execute(&text, values); err != nil {
		return d, err
	}
	file := filepath.Join(d.folder, "install.yaml")
	if err := errors.Join(os.Mkdir(d.folder, 0o755), os.WriteFile(file, text.Bytes(), 0o600)); err != nil {
		return d, err
	}
	args := []string{"apply", "-f", file}
	if o.Sidecars != "" {
		args = append(args, "-f", filepath.Join(o.Sidecars, "snapshot-crds"))
	}
	if err := harness.AwaitCommand(ctx, "the driver is applied", func(ctx context.Context) error { // a new kind needs an answer of every server
		_, err := c.Kubectl(ctx, args...)
		return err
	}); err != nil {
		return d, err
	}
	if _, err := c.AwaitPods(ctx, Namespace, "", len(c.Agents())+1, nil); err != nil {
		return d, err
	}
	for _, agent := range c.Agents() {
		if err := AwaitRegistration(ctx, c, agent.Name, true); err != nil {
			return d, err
		}
	}
	return d, nil
}

// AwaitRegistration waits until a node's CSINode has the driver, or does not have it.
func AwaitRegistration(ctx context.Context, c *harness.Cluster, node string, want bool) error {
	return harness.Await(ctx, fmt.Sprintf("the driver's registration on %s is %t", node, want), func(ctx context.Context) error {
		var csiNode storagev1.CSINode
		if err := c.API.Get(ctx, storagev1.SchemeGroupVersion.WithResource("csinodes"), "", node, &csiNode); err != nil {
			return err
		}
		if slices.ContainsFunc(csiNode.Spec.Drivers, func(d storagev1.CSINodeDriver) bool { return d.Name == Name }) != want {
			return fmt.Errorf("the CSINode has %v", csiNode.Spec.Drivers)
		}
		return nil
	})
}

// Image is the file of a volume.
func (d Driver) Image(handle string) string { return filepath.Join(d.folder, "volumes", handle+".img") }

// CreateVolume makes an empty volume for a static PersistentVolume.
func (d Driver) CreateVolume(handle string, size int64) error {
	return errors.Join(os.WriteFile(d.Image(handle), nil, 0o600), os.Truncate(d.Image(handle), size))
}

// Fault is a way in which the driver misbehaves.
type Fault string

// The faults of a method.
const (
	Healthy Fault = ""
	Hang    Fault = "hang"    // calls block until the fault ends
	Garbage Fault = "garbage" // calls have their effect, and their answers cannot be decoded
)

// Inject sets the fault of a method such as NodeStageVolume, on all nodes.
func (d Driver) Inject(method string, fault Fault) error {
	return datadir.Put(filepath.Join(d.folder, "faults", method), []byte(fault))
}
