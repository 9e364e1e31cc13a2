package images

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

const (
	// Group is the API group of both kinds.
	Group = "images.holt.dev"
	// TagStore and ManifestStore are the resources' names in the state machine.
	TagStore      = "imagetags." + Group
	ManifestStore = "imagemanifests." + Group
)

// The resources. Both are namespaced.
var (
	Tags      = schema.GroupVersionResource{Group: Group, Version: "v1", Resource: "imagetags"}
	Manifests = schema.GroupVersionResource{Group: Group, Version: "v1", Resource: "imagemanifests"}
)

// TagName is the name of a Tag. A plus stands for each slash, which a name must not have.
func TagName(repository, tag string) string {
	return strings.ReplaceAll(repository, "/", "+") + ":" + tag
}

// ManifestName is the name of a Manifest.
func ManifestName(repository, digest string) string {
	return strings.ReplaceAll(repository, "/", "+") + "@" + digest
}

// Tag is the kind ImageTag.
type Tag = Object[TagSpec]

// TagSpec is described by its SwaggerDoc.
type TagSpec struct {
	Repository string `json:"repository"`
	Tag        string `json:"tag"`
	Digest     string `json:"digest"`
}

func (s TagSpec) clone() TagSpec { return s }

func (TagSpec) describe() (kind, text string) {
	return "ImageTag", "ImageTag gives a pushed image a name, and protects the image from garbage collection."
}

// OpenAPIModelName names the type's schema.
func (TagSpec) OpenAPIModelName() string { return modelPrefix + "ImageTagSpec" }

// SwaggerDoc describes the fields.
func (TagSpec) SwaggerDoc() map[string]string {
	return map[string]string{"repository": "The image's name within its namespace.", "tag": "The tag.", "digest": "The digest of the manifest."}
}

// Manifest is the kind ImageManifest.
type Manifest = Object[ManifestSpec]

// ManifestSpec is described by its SwaggerDoc.
type ManifestSpec struct {
	Repository  string      `json:"repository"`
	Digest      string      `json:"digest"`
	MediaType   string      `json:"mediaType"`
	Blobs       []Blob      `json:"blobs"`
	Manifests   []string    `json:"manifests,omitempty"`
	Subject     string      `json:"subject,omitempty"`
	UnusedSince metav1.Time `json:"unusedSince,omitzero"`
}

func (s ManifestSpec) clone() ManifestSpec {
	s.Blobs = slices.Clone(s.Blobs)
	s.Manifests = slices.Clone(s.Manifests)
	return s
}

func (ManifestSpec) describe() (kind, text string) {
	return "ImageManifest", "ImageManifest lists the files of a pushed image. Every server stores these files."
}

// OpenAPIModelName names the type's schema.
func (ManifestSpec) OpenAPIModelName() string { return modelPrefix + "ImageManifestSpec" }

// SwaggerDoc describes the fields.
func (ManifestSpec) SwaggerDoc() map[string]string {
	return map[string]string{
		"repository":  "The image's name within its namespace.",
		"digest":      "The digest of the manifest.",
		"mediaType":   "The media type of the manifest.",
		"blobs":       "The manifest itself, and then its layers and its configuration.",
		"manifests":   "The digests of the manifests that an image index lists.",
		"subject":     "The digest of the manifest that a signature or an attestation is about.",
		"unusedSince": "When the last tag, pod or template stopped referring to the image. The image is deleted an hour later.",
	}
}

// Blob is one file of an image.
type Blob struct {
	Digest string `json:"digest"`
	Size   int64  `json:"size"`
}

// OpenAPIModelName names the type's schema.
func (Blob) OpenAPIModelName() string { return modelPrefix + "Blob" }

// SwaggerDoc describes the fields.
func (Blob) SwaggerDoc() map[string]string {
	return map[string]string{"digest": "The digest of the content.", "size": "The size in bytes."}
}

// FileName is the name of a blob's file, on servers and in backups. Windows allows no colon in it.
func FileName(digest string) string { return strings.Replace(digest, ":", "-", 1) }

// DigestOf reverses FileName. It reports false for other names.
func DigestOf(fileName string) (string, bool) {
	digest := strings.Replace(fileName, "-", ":", 1)
	return digest, digest != fileName && IsDigest(digest)
}
