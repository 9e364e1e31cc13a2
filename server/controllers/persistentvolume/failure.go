package persistentvolume

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeevents"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// reportFailure records why the claim cannot be provisioned, along with the error's problem reason.
func (p provisioner) reportFailure(c *corev1.PersistentVolumeClaim, err error) {
	event := controllers.Event{Type: corev1.EventTypeWarning, Reason: "ProvisioningFailed", Message: err.Error(), Problem: problem.Of(err)}
	volumeevents.Tell(p.events.view, p.events.plan, name, volumeevents.Note{Resource: volumeutil.Claims, About: c, Event: event})
}
