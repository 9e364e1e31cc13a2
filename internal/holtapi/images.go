package holtapi

import (
	"maps"
	"path"
	"slices"
	"strings"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	corev1 "k8s.io/api/core/v1"
)

const (
	// PathImageSettings answers a GET with the ImageSettings of an image. The parameters are namespace, image,
	// and latest=true to ask the registry even if a node has the image. The optional node says which one to ask first, because
	// nodes may have different versions of a tag. The user must be allowed to create Deployments in the namespace.
	PathImageSettings = "/holt/v1/image-settings"
	// AgentPathImageSettings takes a server's ImageRequest by POST, and answers with ImageSettings.
	AgentPathImageSettings = "/images/settings"
)

// ImageRequest asks an agent about an image.
type ImageRequest struct {
	Image  string `json:"image"`
	Latest bool   `json:"latest,omitempty"`
	// PullSecrets are those of the namespace's default ServiceAccount.
	PullSecrets []corev1.Secret `json:"pullSecrets,omitempty"`
}

// ImageSettings are what a deploy needs to know about an image.
type ImageSettings struct {
	// Digest is what the tag points to in the registry. It is empty if the registry was not asked.
	Digest string `json:"digest,omitempty"`
	// Volumes are the absolute paths of the VOLUME instructions, sorted.
	Volumes []string `json:"volumes,omitempty"`
	// Command is the entrypoint with its default arguments.
	Command string `json:"command,omitempty"`
	// HealthCheck is nil if it is not known whether the image has one. Servers and agents of v0.4.0 do not report it.
	HealthCheck *HealthCheck `json:"healthCheck,omitempty"`
}

// ImageSettingsOf extracts the settings from an image's configuration. See HealthCheckOf for check.
func ImageSettingsOf(config ociv1.ImageConfig, check *HealthCheck) ImageSettings {
	volumes := map[string]bool{}
	for dir := range config.Volumes {
		volumes[path.Join("/", dir)] = true
	}
	command := strings.Join(slices.Concat(config.Entrypoint, config.Cmd), " ")
	return ImageSettings{Volumes: slices.Sorted(maps.Keys(volumes)), Command: command, HealthCheck: check}
}
