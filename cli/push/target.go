package push

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// Target parses NAME[:TAG], or the full image name that a pod would use. namespace is the user's choice, and may be empty.
// fallback applies if neither the user nor the name specifies a namespace.
func Target(name, namespace, fallback string) (to images.Reference, err error) {
	if strings.Contains(name, "@") {
		return to, errors.New("you can push to a tag, not a digest: pass NAME[:TAG] after the source")
	}
	if rest, ok := strings.CutPrefix(name, images.Host+"/"); ok {
		to.Namespace, name, ok = strings.Cut(rest, "/")
		if !ok {
			return to, fmt.Errorf("a full image name has a namespace: use %s/NAMESPACE/NAME, or only NAME", images.Host)
		}
		if namespace != "" && namespace != to.Namespace {
			return to, fmt.Errorf("the image name includes the namespace %q, but you passed -n %q: give only one", to.Namespace, namespace)
		}
	}
	to.Namespace = cmp.Or(to.Namespace, namespace, fallback, "default")
	var tagged bool
	to.Name, to.Tag, tagged = strings.Cut(name, ":")
	if tagged && to.Tag == "" {
		return to, fmt.Errorf("%.80q has an empty tag: add a tag after the colon", name)
	}
	to.Tag = cmp.Or(to.Tag, "latest")
	return to, to.Validate()
}

// ShortName drops the registry and the account from an image's name, unless it is the name of a pushed image.
func ShortName(image string) string {
	if _, ok := images.Parse(image); ok {
		return image
	}
	return image[strings.LastIndex(image, "/")+1:]
}
