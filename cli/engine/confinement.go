package engine

import (
	"context"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// ConfinedMountsSince is the first release of Buildah in which a RUN --mount cannot reach the host's files through a link or
// an option. The flaws are CVE-2024-1753, CVE-2024-9407, CVE-2024-9675 and CVE-2024-11218.
const ConfinedMountsSince = "1.38.1"

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+`)

// MountsMayEscape reports whether a Dockerfile has a mount through which this engine may let it reach any file of the user.
// It cannot tell whether a distribution has patched an older Buildah, and takes an unknown version for an old one.
func (e Engine) MountsMayEscape(ctx context.Context, dockerfile string) bool {
	if e.Name == "docker" || !mentionsMount(dockerfile) {
		return false
	}
	question := []string{"--version"}
	if e.Name == "podman" {
		question = []string{"info", "--format={{.Host.BuildahVersion}}"}
	}
	answer, err := e.answer(ctx, question...)
	if err != nil {
		return true
	}
	installed, err := version.ParseGeneric(versionNumber.FindString(answer))
	return err != nil || installed.LessThan(version.MustParseGeneric(ConfinedMountsSince))
}

// quoting removes the characters that a builder drops from an option, and those that can continue a line.
var quoting = strings.NewReplacer(`"`, "", "'", "", `\`, "", "`", "")

// mentionsMount reports whether the option --mount appears outside comments, even if quotes or line breaks disguise it.
func mentionsMount(dockerfile string) bool {
	var text strings.Builder
	for line := range strings.Lines(dockerfile) {
		content := strings.TrimSpace(line)
		if !strings.HasPrefix(content, "#") {
			text.WriteString(quoting.Replace(content))
		}
	}
	return strings.Contains(text.String(), "--mount")
}
