package dra

import "k8s.io/apimachinery/pkg/types"

// The messages of k8s.io/kubelet/pkg/apis/dra and dra-health. Both versions of each have the same fields.

const (
	// A driver registers with names of services. The gRPC service of claims has a prefix; that of health does not.
	servicePrefix  = "/k8s.io.kubelet.pkg.apis.dra."
	claimsV1       = "v1.DRAPlugin"
	claimsV1beta1  = "v1beta1.DRAPlugin"
	healthV1       = "v1.DRAResourceHealth"
	healthV1alpha1 = "v1alpha1.DRAResourceHealth"
	prepareCall    = "NodePrepareResources"
	unprepareCall  = "NodeUnprepareResources"
)

type claimsRequest struct {
	Claims []claimID `proto:"1"`
}

type claimID struct {
	Namespace string    `proto:"1" json:"namespace"`
	UID       types.UID `proto:"2" json:"uid"`
	Name      string    `proto:"3" json:"name"`
}

// claimsAnswer has a result for each claim, by UID.
type claimsAnswer[T any] struct {
	Claims map[string]T `proto:"1"`
}

type prepared struct {
	Devices []Device `proto:"1"`
	Error   string   `proto:"2"`
}

func (r prepared) failure() string { return r.Error }

type unprepared struct {
	Error string `proto:"1"`
}

func (r unprepared) failure() string { return r.Error }

// Device is a device that a driver has prepared.
type Device struct {
	// Requests are the requests of the claim that the device is for; empty means all.
	Requests []string `proto:"1" json:"requests,omitempty"`
	Pool     string   `proto:"2" json:"pool"`
	Name     string   `proto:"3" json:"name"`
	CDI      []string `proto:"4" json:"cdi,omitempty"`
	ShareID  string   `proto:"5" json:"shareID,omitempty"`
}

type healthList struct {
	Devices []healthReport `proto:"1"`
}

type healthReport struct {
	Device         deviceID `proto:"1"`
	Health         int32    `proto:"2"`
	TimeoutSeconds int64    `proto:"4"`
	Message        string   `proto:"5"`
}

// The values of healthReport.Health, besides 0 for unknown.
const (
	healthy   = 1
	unhealthy = 2
)

type deviceID struct {
	Pool string `proto:"1"`
	Name string `proto:"2"`
}
