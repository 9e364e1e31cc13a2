package deviceplugin

import corev1 "k8s.io/api/core/v1"

// The messages of k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1.

const (
	apiVersion     = "v1beta1"
	registerMethod = "/v1beta1.Registration/Register"
	service        = "/v1beta1.DevicePlugin/"
)

type registerRequest struct {
	Version  string              `proto:"1"`
	Endpoint string              `proto:"2"`
	Resource corev1.ResourceName `proto:"3"`
}

type options struct {
	PreStart  bool `proto:"1"`
	Preferred bool `proto:"2"`
}

type deviceList struct {
	Devices []listedDevice `proto:"1"`
}

type listedDevice struct {
	ID       string    `proto:"1"`
	Health   string    `proto:"2"`
	Topology *Topology `proto:"3"`
}

func (d listedDevice) healthy() bool { return d.Health == "Healthy" }

// Topology lists the NUMA nodes of a device. PodResources has the same message.
type Topology struct {
	Nodes []NUMANode `proto:"1"`
}

// NUMANode is one entry of a Topology.
type NUMANode struct {
	ID int64 `proto:"1"`
}

// perContainer is the frame of the requests and answers of Allocate and GetPreferredAllocation.
type perContainer[T any] struct {
	Containers []T `proto:"1"`
}

type deviceIDs struct {
	IDs []string `proto:"1"`
}

type preferenceRequest struct {
	Available   []string `proto:"1"`
	MustInclude []string `proto:"2"`
	Size        int32    `proto:"3"`
}

// edits is the answer to Allocate for one container. The checkpoint keeps it.
type edits struct {
	Env         map[string]string `proto:"1" json:"env,omitempty"`
	Mounts      []mount           `proto:"2" json:"mounts,omitempty"`
	Nodes       []deviceNode      `proto:"3" json:"nodes,omitempty"`
	Annotations map[string]string `proto:"4" json:"annotations,omitempty"`
	CDI         []cdiDevice       `proto:"5" json:"cdi,omitempty"`
}

type mount struct {
	Path     string `proto:"1" json:"path"`
	HostPath string `proto:"2" json:"hostPath"`
	ReadOnly bool   `proto:"3" json:"readOnly,omitempty"`
}

type deviceNode struct {
	Path        string `proto:"1" json:"path"`
	HostPath    string `proto:"2" json:"hostPath"`
	Permissions string `proto:"3" json:"permissions,omitempty"`
}

type cdiDevice struct {
	Name string `proto:"1" json:"name"`
}
