package diagnosis

import "github.com/holt-project/holt/internal/contract/problem"

// Agents and leaders of v0.3.0 and older send no problem reason, so the tables in this file recognize their messages by
// phrase. Those releases are final, so never add or reword a phrase. Delete the file when they are out of support.

var legacyWaitingAdvice = []advice{
	{"not imported on this node", reasonAdvice[problem.ImageNotImported]},
	{"only for pods of its namespace", reasonAdvice[problem.ImageInOtherNamespace]},
	{"not found on the servers", reasonAdvice[problem.ImageNotPushed]},
	{"upgrade all servers", reasonAdvice[problem.RegistryUnsupported]},
	{"the servers refuse this node", reasonAdvice[problem.RegistryDeniedNode]},
	{"no server gives the image", reasonAdvice[problem.RegistryUnavailable]},
	// An agent that predates holt push takes holt.local for an ordinary registry.
	{"://holt.local/v2/", "correct the image's name, or use holt image import; for an image of holt push, upgrade the node's agent"},
}

var legacyMountAdvice = []advice{
	{"registered CSI drivers", reasonAdvice[problem.CSIDriverNotRegistered]},
	{"no program mount.nfs", reasonAdvice[problem.NFSClientMissing]},
	{"access denied by server", reasonAdvice[problem.NFSAccessDenied]},
	{"cannot mount ", reasonAdvice[problem.NFSMountFailed]},
}

// legacySetupAdvice is keyed by the Event's Kubernetes reason.
var legacySetupAdvice = map[string][]advice{
	"FailedMount":            legacyMountAdvice,
	"FailedCreatePodSandBox": legacyMountAdvice,
	"FailedAttachVolume": {
		{"Waiting for detach", reasonAdvice[problem.VolumeAttachedElsewhere]},
		{"timed out waiting for external-attacher", reasonAdvice[problem.AttacherTimedOut]},
	},
	"FailedAllocateDevices": {
		{"healthy and free", reasonAdvice[problem.NotEnoughDevices]},
	},
	"FailedPrepareDynamicResources": {
		{"not reserved for the pod", reasonAdvice[problem.ResourceClaimNotReserved]},
	},
}
