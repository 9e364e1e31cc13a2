package images

import (
	"fmt"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	// Host stands for the cluster's servers in the name of an image.
	Host = "holt.local"
	// Path is the root of the OCI distribution API.
	Path = "/v2/"
	// PathPlatforms answers every known user with Platforms.
	PathPlatforms = Path + "_holt/platforms"
	// MaxName bounds the length of a repository's name within its namespace.
	MaxName = 128
)

// Platforms lists the platforms of the nodes, such as linux/amd64.
type Platforms struct {
	Platforms []string `json:"platforms"`
}

// The grammars are those of the OCI distribution specification.
var (
	namePattern   = regexp.MustCompile(`^[a-z0-9]+((\.|_|__|-+|/)[a-z0-9]+)*$`)
	tagPattern    = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9._-]{0,127}$`)
	digestPattern = regexp.MustCompile(`^(sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$`)
)

// Reference names a pushed image. If it has a tag and a digest, the digest takes precedence.
type Reference struct {
	Namespace, Name string
	Tag, Digest     string
}

// Parse reads an image's name as a pod has it. Without a tag and a digest, the tag is latest.
// It reports false for other hosts, for invalid names, and for names without a namespace, such as holt.local/whoami:1.
func Parse(image string) (r Reference, ok bool) {
	rest, ok := strings.CutPrefix(image, Host+"/")
	if !ok {
		return r, false
	}
	rest, r.Digest, _ = strings.Cut(rest, "@")
	rest, r.Tag, _ = strings.Cut(rest, ":")
	r.Namespace, r.Name, _ = strings.Cut(rest, "/")
	if r.Tag == "" && r.Digest == "" {
		r.Tag = "latest"
	}
	return r, r.Validate() == nil
}

// Validate checks the namespace and the name, and the tag and the digest if they are set.
func (r Reference) Validate() error {
	switch {
	case len(validation.IsDNS1123Label(r.Namespace)) > 0:
		return fmt.Errorf("%.80q is not a valid namespace: use lower-case letters, digits and dashes", r.Namespace)
	case len(r.Name) > MaxName || !namePattern.MatchString(r.Name):
		return fmt.Errorf("%.80q is not a valid name for an image: use up to %d lower-case letters and digits, separated by '.', '_', '-' or '/'",
			r.Name, MaxName)
	case r.Tag != "" && !tagPattern.MatchString(r.Tag):
		return fmt.Errorf("%.80q is not a valid tag: use up to 128 letters, digits, periods, underscores and dashes, and do not begin with a period or dash", r.Tag)
	case r.Digest != "" && !IsDigest(r.Digest):
		return fmt.Errorf("%.80q is not a valid digest: use \"sha256:\" followed by 64 hexadecimal digits", r.Digest)
	}
	return nil
}

// IsDigest reports whether text is a digest of SHA-256 or SHA-512.
func IsDigest(text string) bool { return digestPattern.MatchString(text) }

// Repository is the name in the paths of the distribution API.
func (r Reference) Repository() string { return r.Namespace + "/" + r.Name }

// String is the name for a pod.
func (r Reference) String() string {
	name := Host + "/" + r.Repository()
	if r.Tag != "" {
		name += ":" + r.Tag
	}
	if r.Digest != "" {
		name += "@" + r.Digest
	}
	return name
}
